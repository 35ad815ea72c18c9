//! Lets convolutions read small pictures instead of enlarged ones.
//!
//! PP-OCR's detector sees a photo in four sizes. It enlarges the smaller pictures, adds or joins them to larger ones,
//! and reads the result with convolutions of 3 × 3 pixels. These take almost half of its time. But the convolution of a
//! sum is the sum of the convolutions, so each picture can be read at its own size:
//!
//! - If a picture was enlarged to twice its size, each 3 × 3 window covers only 2 × 2 pixels of the small picture. So
//!   four 2 × 2 convolutions of the small picture give the same result; see [`GraphRewriter::read_doubled`].
//! - If a 1 × 1 convolution computed a picture's many channels from a few channels, the 3 × 3 convolution reads those
//!   few channels directly; see [`GraphRewriter::split_sum`].

use super::{Attribute, GraphRewriter, Node, Tensor};

/// ONNX's default for `epsilon`, which a batch normalisation adds to the variance.
const EPSILON: f32 = 1e-5;

/// A picture that was enlarged by repeating its pixels.
struct Enlarged {
    /// The operation that enlarges it.
    node: usize,
    /// The factor by which the picture's width and height are enlarged.
    by: f32,
}

impl GraphRewriter {
    /// Rewrites each convolution whose input is a concatenation or sum that includes enlarged pictures, so that it
    /// reads those pictures at a smaller size.
    pub(super) fn read_small_pictures(&mut self) {
        for at in 0..self.nodes.len() {
            self.split_join(at);
        }
        for at in 0..self.nodes.len() {
            self.split_sum(at);
        }
    }

    /// Splits the convolution at index `at` if its input concatenates enlarged pictures with one full-size picture. The
    /// convolution then reads only the full-size picture, and new convolutions read the others at half size.
    fn split_join(&mut self, at: usize) -> Option<()> {
        let kernel = self.window(at)?;
        let join = self.maker(&self.nodes[at].inputs[0], "Concat")?;
        self.only_reader(join, "Conv")?;
        let (full, small) = self.nodes[join].inputs.split_last()?;
        let small: Option<Vec<Enlarged>> = small.iter().map(|name| self.enlarged(name, "Concat")).collect();
        let small = small.filter(|small| small.iter().all(|picture| picture.by % 2.0 == 0.0))?;
        let norm = self.only_reader(at, "BatchNormalization")?;
        let factors = self.factors(norm)?;
        let (outputs, inputs) = (kernel.shape[0] as usize, kernel.shape[1] as usize);
        let of_small = inputs.checked_sub(self.channels(full)?)?;

        let full = full.clone();
        let result = self.result(at).to_string();
        let (mut for_small, mut for_full) = (Vec::new(), Vec::new());
        for (values, factor) in kernel.values().chunks_exact(9 * inputs).zip(&factors) {
            let (small, full) = values.split_at(9 * of_small);
            // The small pictures are convolved separately, and that result bypasses the batch normalisation. So
            // multiply their kernel by the normalisation's factor.
            for_small.extend(small.iter().map(|value| value * factor));
            for_full.extend(full);
        }
        let mut halves = Vec::new();
        for picture in small {
            halves.push(self.halved(at, &picture));
            self.nodes[picture.node].outputs.clear();
        }
        let halves_joined = format!("{result}/halves");
        let channels = vec![Attribute::of_integer("axis", 1)];
        self.insert(at, Node::new("Concat", halves, halves_joined.clone(), channels));
        let shape = vec![outputs as i64, of_small as i64, 3, 3];
        let for_small = Tensor::of(String::new(), shape, &for_small);
        let far = self.read_doubled(at, &halves_joined, &for_small);

        let shape = vec![outputs as i64, (inputs - of_small) as i64, 3, 3];
        let for_full = self.add_weight(&result, "kernel", shape, &for_full);
        self.nodes[at].inputs = vec![full, for_full];
        self.nodes[join].outputs.clear();
        let near = format!("{result}/near");
        let sum = std::mem::replace(&mut self.nodes[norm].outputs[0], near.clone());
        self.insert(norm + 1, Node::new("Add", vec![near, far], sum, Vec::new()));
        Some(())
    }

    /// Splits the convolution at index `at` if it reads the sum of two pictures, one of which was enlarged to twice its
    /// size. Each of the two is then convolved separately.
    ///
    /// The picture that was not enlarged has many channels. A 1 × 1 convolution computes them from an input with few
    /// channels. Each channel is then multiplied by its *gate*, a number that depends on the photo. New operations fold
    /// the 1 × 1 convolution and the gates into the kernel while the model runs. So the convolution at `at` reads the
    /// input with few channels directly.
    fn split_sum(&mut self, at: usize) -> Option<()> {
        let kernel = self.window(at)?;
        let sum = self.maker(&self.nodes[at].inputs[0], "Add")?;
        self.only_reader(sum, "Conv")?;
        let [gated, doubled] = &self.nodes[sum].inputs[..] else {
            return None;
        };
        let doubled = self
            .enlarged(doubled, "Add")
            .filter(|picture| picture.by == 2.0)?;
        let gated = self.maker(gated, "Mul")?;
        self.only_reader(gated, "Add")?;
        let [mixed, gate] = &self.nodes[gated].inputs[..] else {
            return None;
        };
        let mix = self.maker(mixed, "Conv")?;
        let mixture = self.kernel(mix).filter(|_| self.nodes[mix].inputs.len() == 2)?;
        let [many, few, 1, 1] = mixture.shape[..] else {
            return None;
        };
        // Besides the multiplication by the gates (one factor per channel), exactly one operation may read `mixed`: the
        // pooling that gives each channel's mean, from which the gates are computed.
        let readers = self.readers.get(mixed)?;
        let mean = *readers.iter().find(|reader| **reader != gated)?;
        if readers.len() != 2 || !self.nodes.get(mean)?.is("GlobalAveragePool") {
            return None;
        }

        let gate = gate.clone();
        let result = self.result(at).to_string();
        let [x, mix_weights] = [0, 1].map(|input| self.nodes[mix].inputs[input].clone());
        let means = format!("{result}/means");
        self.insert(
            mean,
            Node::new("GlobalAveragePool", vec![x.clone()], means.clone(), Vec::new()),
        );
        let mixed_means = self.result(mean).to_string();
        self.nodes[mean] = Node::new("Conv", vec![means, mix_weights], mixed_means, Vec::new());

        let values = mixture.values();
        let (many, few) = (many as usize, few as usize);
        let turned: Vec<f32> = (0..few * many)
            .map(|at| values[at % many * few + at / many])
            .collect();
        let turned = self.add_weight(&result, "mixture", vec![few as i64, many as i64, 1, 1], &turned);
        let [gated_kernel, own_kernel, near] =
            ["gated", "own", "near"].map(|name| format!("{result}/{name}"));
        let window = self.nodes[at].inputs[1].clone();
        self.insert(
            at,
            Node::new("Mul", vec![window, gate], gated_kernel.clone(), Vec::new()),
        );
        self.insert(
            at,
            Node::new("Conv", vec![gated_kernel, turned], own_kernel.clone(), Vec::new()),
        );
        let border = vec![Attribute::of_integers("pads", &[1; 4])];
        self.insert(at, Node::new("Conv", vec![x, own_kernel], near.clone(), border));

        let small = self.nodes[doubled.node].inputs[0].clone();
        let far = self.read_doubled(at, &small, &kernel);
        self.nodes[at] = Node::new("Add", vec![near, far], result, Vec::new());
        for gone in [mix, gated, doubled.node, sum] {
            self.nodes[gone].outputs.clear();
        }
        Some(())
    }

    /// Inserts operations before index `at` that give the same result as doubling the size of `x` and then convolving
    /// it with this 3 × 3 kernel and a padding of 1. Returns the result's name.
    fn read_doubled(&mut self, at: usize, x: &str, kernel: &Tensor) -> String {
        let result = format!("{}/far", self.nodes[at].outputs[0]);
        let shape = vec![kernel.shape[0], kernel.shape[1], 2, 2];
        let values = kernel.values();
        let mut pixels = Vec::new();
        for (row, column) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            let mut sums = vec![0.0; values.len() / 9 * 4];
            for (values, sums) in values.as_chunks::<9>().0.iter().zip(sums.as_chunks_mut::<4>().0) {
                for (place, value) in values.iter().enumerate() {
                    // Map this position in the 3 × 3 window of the enlarged picture to its source pixel in the 2 × 2
                    // window of the small picture.
                    let (y, x) = ((place / 3 + 1 - row) / 2, (place % 3 + 1 - column) / 2);
                    sums[2 * y + x] += value;
                }
            }
            let pixel = format!("{result}/{row}{column}");
            let sums = self.add_weight(&pixel, "kernel", shape.clone(), &sums);
            let (row, column) = (row as i64, column as i64);
            let border = Attribute::of_integers("pads", &[1 - row, 1 - column, row, column]);
            self.insert(
                at,
                Node::new("Conv", vec![x.into(), sums], pixel.clone(), vec![border]),
            );
            pixels.push(pixel);
        }
        let joined = format!("{result}/pixels");
        let channels = vec![Attribute::of_integer("axis", 1)];
        self.insert(at, Node::new("Concat", pixels, joined.clone(), channels));
        let side = vec![Attribute::of_integer("blocksize", 2)];
        self.insert(at, Node::new("DepthToSpace", vec![joined], result.clone(), side));
        result
    }

    /// Returns the name of a tensor with the picture at half of its enlarged size. If that tensor needs a new `Resize`
    /// operation, inserts it before index `at`.
    fn halved(&mut self, at: usize, picture: &Enlarged) -> String {
        let mut node = self.nodes[picture.node].clone();
        if picture.by == 2.0 {
            return node.inputs.swap_remove(0);
        }
        let result = format!("{}/half", node.outputs[0]);
        let scales = [1.0, 1.0, picture.by / 2.0, picture.by / 2.0];
        node.inputs[2] = self.add_weight(&result, "scales", vec![4], &scales);
        node.outputs = vec![result.clone()];
        self.insert(at, node);
        result
    }

    /// Describes how the picture with this name was enlarged. `None` unless it was enlarged by repeating pixels, and
    /// its only reader is an operation of type `reader`.
    fn enlarged(&self, name: &str, reader: &str) -> Option<Enlarged> {
        let node = self.maker(name, "Resize")?;
        self.only_reader(node, reader)?;
        let repeats = [
            ("mode", "nearest"),
            ("coordinate_transformation_mode", "asymmetric"),
            ("nearest_mode", "floor"),
        ];
        let says = |(name, text): (&str, &str)| {
            let attribute = self.nodes[node].attribute(name);
            attribute.is_some_and(|attribute| attribute.text() == text.as_bytes())
        };
        let scales = self.weights.get(self.nodes[node].inputs.get(2)?)?.values();
        let [1.0, 1.0, height, width] = scales[..] else {
            return None;
        };
        (repeats.into_iter().all(says) && height == width).then_some(Enlarged { node, by: width })
    }

    /// The kernel of the operation at index `at`, if it is a plain 3 × 3 convolution with a padding of 1.
    fn window(&self, at: usize) -> Option<Tensor> {
        let node = self
            .nodes
            .get(at)
            .filter(|node| node.is("Conv") && node.inputs.len() == 2)?;
        let all = |name: &str, value: i64| {
            let attribute = node.attribute(name);
            attribute.is_none_or(|attribute| attribute.integers.iter().all(|integer| *integer == value))
        };
        let plain = node.attribute("pads").is_some()
            && node.attribute("auto_pad").is_none()
            && node.attribute("group").is_none_or(|group| group.integer() == 1)
            && [("pads", 1), ("strides", 1), ("dilations", 1)]
                .into_iter()
                .all(|(name, value)| all(name, value));
        let kernel = self.weights.get(&node.inputs[1]).filter(|_| plain)?;
        (kernel.shape.get(2..) == Some(&[3, 3]) && !kernel.values().is_empty()).then(|| kernel.clone())
    }

    /// The factor by which a batch normalisation multiplies each channel.
    fn factors(&self, norm: usize) -> Option<Vec<f32>> {
        let node = &self.nodes[norm];
        let epsilon = node.attribute("epsilon").map_or(EPSILON, Attribute::number);
        let values = |input: usize| Some(self.weights.get(node.inputs.get(input)?)?.values());
        let factors = values(1)?.into_iter().zip(values(4)?);
        Some(
            factors
                .map(|(factor, variance)| factor / (variance + epsilon).sqrt())
                .collect(),
        )
    }

    /// Number of channels of the tensor with this name. It must be the result of a convolution, or such a result
    /// multiplied by gates (one factor per channel).
    fn channels(&self, name: &str) -> Option<usize> {
        if let Some(gated) = self.maker(name, "Mul") {
            return self.channels(&self.nodes[gated].inputs[0]);
        }
        let conv = self.maker(name, "Conv")?;
        self.first_side(self.nodes[conv].inputs.get(1)?)
    }

    /// The operation of type `operator` that makes the tensor with this name.
    fn maker(&self, name: &str, operator: &str) -> Option<usize> {
        let makes = |node: &Node| node.is(operator) && node.outputs.iter().any(|output| output == name);
        self.nodes.iter().position(makes)
    }
}
