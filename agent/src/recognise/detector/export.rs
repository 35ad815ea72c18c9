//! How each [`Export`] format of detectors wants its picture, and what its outputs mean.

use image::RgbImage;
use ort::session::SessionOutputs;
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::manifest::{Export, ObjectsSettings, Resize};

use crate::recognise::resize::resize;

/// Brightness of the padding beside a picture that does not fill the model's input, as in the training of YOLO.
const PADDING: u8 = 114;

/// Mean and standard deviation of red, green and blue in ImageNet, on a scale of 0 to 1.
const IMAGENET: [(f32, f32); 3] = [(0.485, 0.229), (0.456, 0.224), (0.406, 0.225)];

/// YOLOX predicts boxes on three grids. These are their strides: the distance between neighbouring cells, in pixels.
const YOLOX_STRIDES: [u32; 3] = [8, 16, 32];

/// A box in pixels of the model's input.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Candidate {
    /// Index of the class.
    pub class: usize,
    /// The model's confidence, 0 to 1.
    pub confidence: f32,
    /// Left, top, right and bottom.
    pub area: [f32; 4],
}

/// Scales the picture to the model's input size and converts it to one plane per colour channel. Also returns how
/// many columns and rows the picture fills, from the top left corner.
pub fn model_input(
    export: Export,
    picture: &RgbImage,
    (width, height): (u32, u32),
) -> (Vec<f32>, (u32, u32)) {
    let filled = match export {
        Export::RtDetr | Export::UltralyticsRtDetr | Export::RfDetr | Export::Detr => (width, height),
        Export::Yolov5 | Export::Yolov8 | Export::Yolov10 | Export::Yolox => {
            let (old_width, old_height) = (f64::from(picture.width()), f64::from(picture.height()));
            let scale = (f64::from(width) / old_width).min(f64::from(height) / old_height);
            let side = |old: f64, max: u32| ((old * scale).round() as u32).clamp(1, max);
            (side(old_width, width), side(old_height, height))
        }
    };
    let scaled = resize(picture, filled.0, filled.1, Resize::Bilinear);
    let mut input = Vec::with_capacity(3 * width as usize * height as usize);
    for (channel, (mean, deviation)) in IMAGENET.into_iter().enumerate() {
        for y in 0..height {
            for x in 0..width {
                let is_filled = x < filled.0 && y < filled.1;
                let value = |channel: usize| {
                    if is_filled {
                        scaled.get_pixel(x, y).0[channel]
                    } else {
                        PADDING
                    }
                };
                input.push(match export {
                    // YOLOX was trained with the channel order blue, green, red, and with values from 0 to 255.
                    Export::Yolox => f32::from(value(2 - channel)),
                    Export::RfDetr | Export::Detr => (f32::from(value(channel)) / 255.0 - mean) / deviation,
                    _ => f32::from(value(channel)) / 255.0,
                });
            }
        }
    }
    (input, filled)
}

/// The boxes in the model's outputs with at least the confidence that the settings ask for.
pub fn decode(outputs: &SessionOutputs, settings: &ObjectsSettings) -> Result<Vec<Candidate>, Failure> {
    let classes = settings.classes.len();
    let (width, height) = (settings.width as f32, settings.height as f32);
    let fractions = |at: &[f32]| around(at[0] * width, at[1] * height, at[2] * width, at[3] * height);
    let mut found: Vec<Candidate> = match settings.export {
        Export::Yolov5 => {
            let rows = Table::first(outputs, 5 + classes)?;
            rows.iter()
                .map(|row| candidate(best(&row[5..]), row[4], around(row[0], row[1], row[2], row[3])))
                .collect()
        }
        Export::Yolov8 => {
            let rows = Table::first_turned(outputs, 4 + classes)?;
            rows.iter()
                .map(|row| candidate(best(&row[4..]), 1.0, around(row[0], row[1], row[2], row[3])))
                .collect()
        }
        Export::Yolov10 => {
            let rows = Table::first(outputs, 6)?;
            if rows.has_fractions() {
                return Err(Failure::recogniser(
                    "the model's boxes are fractions, not pixels; for Ultralytics' RT-DETR, write \
                         export = \"ultralytics-rt-detr\" in the manifest",
                ));
            }
            let corners = |row: &[f32]| [row[0], row[1], row[2], row[3]];
            rows.iter()
                .map(|row| candidate((row[5] as usize, row[4]), 1.0, corners(row)))
                .collect()
        }
        Export::UltralyticsRtDetr => {
            let rows = Table::first(outputs, 6)?;
            rows.iter()
                .map(|row| candidate((row[5] as usize, row[4]), 1.0, fractions(row)))
                .collect()
        }
        Export::Yolox => {
            let rows = Table::first(outputs, 5 + classes)?;
            let cells = yolox_cells(settings.width, settings.height);
            if cells.len() != rows.iter().len() {
                let (gave, wanted) = (rows.iter().len(), cells.len());
                return Err(Failure::recogniser(format!(
                    "the model gave {gave} boxes for {wanted} cells"
                )));
            }
            let area = |row: &[f32], (x, y, stride): (f32, f32, f32)| {
                let size = |log: f32| log.exp() * stride;
                around(
                    (row[0] + x) * stride,
                    (row[1] + y) * stride,
                    size(row[2]),
                    size(row[3]),
                )
            };
            let pairs = rows.iter().zip(cells);
            pairs
                .map(|(row, cell)| candidate(best(&row[5..]), row[4], area(row, cell)))
                .collect()
        }
        Export::RtDetr => {
            let boxes = Table::named(outputs, "boxes", 4)?;
            let scores = Table::named(outputs, "scores", 1)?;
            let labels = labels(outputs)?;
            let pairs = boxes.iter().zip(scores.iter()).zip(labels);
            pairs
                .map(|((at, score), class)| candidate((class, score[0]), 1.0, [at[0], at[1], at[2], at[3]]))
                .collect()
        }
        Export::RfDetr => {
            let boxes = Table::named(outputs, "dets", 4)?;
            let names_unused = settings.classes.iter().any(String::is_empty)
                && tensor(outputs, "labels")?.0.last() == Some(&(classes as i64));
            let scores = Table::named(outputs, "labels", classes + usize::from(!names_unused))?;
            let surest = |row: &[f32]| {
                let used = |(score, class): (&f32, &String)| {
                    if names_unused && class.is_empty() {
                        f32::NEG_INFINITY
                    } else {
                        *score
                    }
                };
                let scores: Vec<f32> = row.iter().zip(&settings.classes).map(used).collect();
                let (class, score) = best(&scores);
                (class, 1.0 / (1.0 + (-score).exp()))
            };
            boxes
                .iter()
                .zip(scores.iter())
                .map(|(at, row)| candidate(surest(row), 1.0, fractions(at)))
                .collect()
        }
        Export::Detr => {
            let boxes = Table::named(outputs, "pred_boxes", 4)?;
            let scores = Table::named(outputs, "logits", classes + 1)?;
            let surest = |row: &[f32]| {
                let (class, score) = best(&row[..classes]);
                let highest = best(row).1;
                let sum: f32 = row.iter().map(|other| (other - highest).exp()).sum();
                (class, (score - highest).exp() / sum)
            };
            boxes
                .iter()
                .zip(scores.iter())
                .map(|(at, row)| candidate(surest(row), 1.0, fractions(at)))
                .collect()
        }
    };
    found.retain(|candidate| candidate.confidence >= settings.min_confidence);
    match found.iter().find(|candidate| candidate.class >= classes) {
        Some(Candidate { class, .. }) => Err(Failure::recogniser(format!(
            "the model found class {class}, counted from 0, but the manifest names {classes} classes"
        ))),
        None => Ok(found),
    }
}

fn candidate((class, score): (usize, f32), is_something: f32, area: [f32; 4]) -> Candidate {
    Candidate {
        class,
        confidence: (score * is_something).clamp(0.0, 1.0),
        area,
    }
}

/// Left, top, right and bottom of a box with this centre and size.
fn around(x: f32, y: f32, width: f32, height: f32) -> [f32; 4] {
    [
        x - width / 2.0,
        y - height / 2.0,
        x + width / 2.0,
        y + height / 2.0,
    ]
}

/// The highest value and its index.
fn best(values: &[f32]) -> (usize, f32) {
    let better = |best: (usize, f32), next: (usize, f32)| if next.1 > best.1 { next } else { best };
    values
        .iter()
        .copied()
        .enumerate()
        .fold((0, f32::NEG_INFINITY), better)
}

/// Column, row and stride of each cell of YOLOX's grids. YOLOX outputs one box per cell, in this order.
fn yolox_cells(width: u32, height: u32) -> Vec<(f32, f32, f32)> {
    let grid = |stride: u32| {
        let rows = 0..height / stride;
        rows.flat_map(move |y| (0..width / stride).map(move |x| (x as f32, y as f32, stride as f32)))
    };
    YOLOX_STRIDES.into_iter().flat_map(grid).collect()
}

/// An output with one row for each box.
struct Table {
    columns: usize,
    values: Vec<f32>,
}

impl Table {
    fn iter(&self) -> std::slice::ChunksExact<'_, f32> {
        self.values.chunks_exact(self.columns)
    }

    /// True if the first four columns have values, and all of them are too small to be pixels.
    fn has_fractions(&self) -> bool {
        let largest = self
            .iter()
            .flat_map(|row| &row[..4])
            .fold(0.0, |a: f32, b| a.max(*b));
        largest > 0.0 && largest <= 1.0
    }

    /// The model's first output. Its name differs between versions of the exporters.
    fn first(outputs: &SessionOutputs, columns: usize) -> Result<Self, Failure> {
        let name = outputs.keys().next().unwrap_or_default();
        Self::named(outputs, name, columns)
    }

    /// The model's first output, transposed: the model gives one column for each box, the table has one row.
    fn first_turned(outputs: &SessionOutputs, columns: usize) -> Result<Self, Failure> {
        let name = outputs.keys().next().unwrap_or_default();
        let (shape, values) = tensor(outputs, name)?;
        let boxes = values.len() / columns;
        if shape.last() != Some(&(boxes as i64)) || boxes * columns != values.len() {
            return Err(unexpected(name, shape, columns));
        }
        let turned = (0..boxes).flat_map(|row| (0..columns).map(move |column| values[column * boxes + row]));
        Ok(Self {
            columns,
            values: turned.collect(),
        })
    }

    fn named(outputs: &SessionOutputs, name: &str, columns: usize) -> Result<Self, Failure> {
        let (shape, values) = tensor(outputs, name)?;
        // An output with one value per box has no dimension for columns, so its shape is not checked.
        if columns > 1 && shape.last() != Some(&(columns as i64)) {
            return Err(unexpected(name, shape, columns));
        }
        Ok(Self {
            columns,
            values: values.to_vec(),
        })
    }
}

fn tensor<'a>(outputs: &'a SessionOutputs, name: &str) -> Result<(&'a [i64], &'a [f32]), Failure> {
    let output = outputs.get(name).ok_or_else(|| missing(name))?;
    let (shape, values) = output.try_extract_tensor::<f32>().map_err(|error| {
        Failure::recogniser(format!("the model's output {name:?} cannot be read: {error}"))
    })?;
    Ok((shape, values))
}

/// RT-DETR's output `labels`: the class of each box.
fn labels(outputs: &SessionOutputs) -> Result<Vec<usize>, Failure> {
    let output = outputs.get("labels").ok_or_else(|| missing("labels"))?;
    let class = |label: i64| usize::try_from(label).unwrap_or(usize::MAX);
    if let Ok((_, labels)) = output.try_extract_tensor::<i32>() {
        return Ok(labels.iter().map(|label| class((*label).into())).collect());
    }
    let (_, labels) = output.try_extract_tensor::<i64>().map_err(|error| {
        Failure::recogniser(format!("the model's output \"labels\" cannot be read: {error}"))
    })?;
    Ok(labels.iter().map(|label| class(*label)).collect())
}

fn missing(name: &str) -> Failure {
    Failure::recogniser(format!(
        "the model has no output {name:?}; check `export` in the manifest"
    ))
}

fn unexpected(name: &str, shape: &[i64], columns: usize) -> Failure {
    Failure::recogniser(format!(
        "the model's output {name:?} has the shape {shape:?}, and no side of {columns}; check `export` and `classes` in \
         the manifest"
    ))
}
