//! Rewrites the last layers of PP-OCR's detector so that they take less time.
//!
//! The detector doubles the size of its result twice, with transposed convolutions that mix no neighbouring pixels.
//! These become 1 × 1 convolutions. The 4 × 4 output pixels of each input pixel are kept as 16 channels, until a final
//! `DepthToSpace` operation puts them in place.

use super::{Attribute, GraphRewriter, Node, Tensor};

/// Two transposed convolutions that each double a picture's width and height, and the operations between them.
struct Doublings {
    first: usize,
    first_kernel: Tensor,
    first_bias: usize,
    bias: Vec<f32>,
    norm: usize,
    /// Factor, offset, mean and variance.
    norms: Vec<Vec<f32>>,
    second: usize,
    second_kernel: Tensor,
    second_bias: usize,
    offset: f32,
}

impl GraphRewriter {
    /// Finds two consecutive transposed convolutions that each double the picture's size, and replaces them by 1 × 1
    /// convolutions. Between the two there must be a bias, a batch normalisation and a ReLU.
    pub(super) fn join_doublings(&mut self) {
        for first in 0..self.nodes.len() {
            if let Some(doublings) = self.doublings(first) {
                self.join(&doublings);
            }
        }
    }

    fn doublings(&self, first: usize) -> Option<Doublings> {
        let first_kernel = self.doubling(first)?;
        let first_bias = self.only_reader(first, "Add")?;
        let norm = self.only_reader(first_bias, "BatchNormalization")?;
        let second = self.only_reader(self.only_reader(norm, "Relu")?, "ConvTranspose")?;
        let second_kernel = self.doubling(second).filter(|kernel| kernel.shape[1] == 1)?;
        let second_bias = self.only_reader(second, "Add")?;
        let (_, offset) = self.with_number(second_bias, "Add")?;
        let weights = |names: &[String]| -> Option<Vec<Vec<f32>>> {
            let values = names
                .iter()
                .map(|name| self.weights.get(name).map(Tensor::values));
            values.collect()
        };
        let bias = weights(&self.nodes[first_bias].inputs[1..])?.pop()?;
        let norms = weights(&self.nodes[norm].inputs[1..])?;
        let channels = first_kernel.shape[1] as usize;
        let fits = bias.len() == channels && norms.iter().all(|values| values.len() == channels);
        fits.then_some(Doublings {
            first,
            first_kernel,
            first_bias,
            bias,
            norm,
            norms,
            second,
            second_kernel,
            second_bias,
            offset,
        })
    }

    /// The kernel of the operation at index `at`, if it is a transposed convolution that turns each pixel into 2 × 2.
    fn doubling(&self, at: usize) -> Option<Tensor> {
        let node = self.nodes.get(at).filter(|node| node.is("ConvTranspose"))?;
        let integers = |name: &str| {
            node.attribute(name)
                .map_or(&[][..], |attribute| &attribute.integers)
        };
        let plain = integers("strides") == [2, 2]
            && integers("pads")
                .iter()
                .chain(integers("output_padding"))
                .all(|pad| *pad == 0)
            && node.attribute("group").is_none_or(|group| group.integer() == 1)
            && node.attribute("auto_pad").is_none()
            && node.attribute("output_shape").is_none();
        let name = node.inputs.get(1)?;
        self.first_side(name)?;
        let kernel = self.weights.get(name)?;
        (plain && node.inputs.len() == 2 && kernel.shape.get(2..) == Some(&[2, 2])).then(|| kernel.clone())
    }

    fn join(&mut self, doublings: &Doublings) {
        let (inputs, channels) = (
            doublings.first_kernel.shape[0] as usize,
            doublings.first_kernel.shape[1] as usize,
        );
        let (from, to) = (doublings.first_kernel.values(), doublings.second_kernel.values());
        // The first doubling turned each pixel into 2 × 2 pixels. Each of those four becomes a group of channels.
        let mut first_kernel = vec![0.0; 4 * channels * inputs];
        let mut second_kernel = vec![0.0; 16 * 4 * channels];
        for pixel in 0..4 {
            for channel in 0..channels {
                let grouped = pixel * channels + channel;
                for input in 0..inputs {
                    first_kernel[grouped * inputs + input] = from[(input * channels + channel) * 4 + pixel];
                }
                for inner in 0..4 {
                    let (row, column) = (pixel / 2 * 2 + inner / 2, pixel % 2 * 2 + inner % 2);
                    second_kernel[(row * 4 + column) * 4 * channels + grouped] = to[channel * 4 + inner];
                }
            }
        }
        let groups = (4 * channels) as i64;

        let x = self.nodes[doublings.first].inputs[0].clone();
        let result = self.result(doublings.first_bias).to_string();
        let kernel = self.add_weight(
            &result,
            "kernel",
            vec![groups, inputs as i64, 1, 1],
            &first_kernel,
        );
        let bias = self.add_weight(&result, "bias", vec![groups], &doublings.bias.repeat(4));
        self.nodes[doublings.first] = Node::new("Conv", vec![x, kernel, bias], result.clone(), Vec::new());
        self.nodes[doublings.first_bias].outputs.clear();
        for (at, values) in doublings.norms.iter().enumerate() {
            let name = self.add_weight(&result, &format!("norm {at}"), vec![groups], &values.repeat(4));
            self.nodes[doublings.norm].inputs[at + 1] = name;
        }

        let x = self.nodes[doublings.second].inputs[0].clone();
        let result = self.result(doublings.second).to_string();
        let kernel = self.add_weight(&result, "kernel", vec![16, groups, 1, 1], &second_kernel);
        let bias = self.add_weight(&result, "bias", vec![16], &[doublings.offset; 16]);
        self.nodes[doublings.second] = Node::new("Conv", vec![x, kernel, bias], result.clone(), Vec::new());
        let side = vec![Attribute::of_integer("blocksize", 4)];
        let enlarged = self.result(doublings.second_bias).to_string();
        self.nodes[doublings.second_bias] = Node::new("DepthToSpace", vec![result], enlarged, side);
    }
}
