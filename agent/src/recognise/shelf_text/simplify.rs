//! Rewrites a model so that ONNX Runtime runs it faster: PP-OCR's detector takes 50 % of its original time, and its
//! reader 70 %. See [`simplified`]. Results differ by rounding only.
//!
//! PP-OCR's models have three things that ONNX Runtime does not merge into the convolutions around them:
//!
//! - The activation *hard swish*, x · min(max(x + 3, 0), 6) ÷ 6, as four operations. It is rewritten as x times a hard
//!   sigmoid of x, which ONNX Runtime does merge.
//! - A *scale*, x · a + b with two numbers a and b, as two operations. It is rewritten as a batch normalisation, which
//!   ONNX Runtime merges into the convolution before it.
//! - A scale before a convolution. Here it becomes a part of the convolution's weights.
//!
//! Three more changes save work on large tensors:
//!
//! - x + x · *gate*, where the gate is one number for each channel, becomes x · (gate + 1).
//! - The detector's last two layers become 1 × 1 convolutions; see [`doublings`].
//! - The detector convolves small feature maps at their own size instead of enlarging them first; see [`pyramid`].

mod doublings;
mod pyramid;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use prost::Message;

use crate::recognise::onnx::{Attribute, Graph, Model, Node, Tensor};

/// Returns the model with fewer operations. A file with fields that the parser does not know is returned unchanged.
pub fn simplified(file: &[u8]) -> Cow<'_, [u8]> {
    let Some(mut model) = Model::parse(file) else {
        return file.into();
    };
    if let Some(graph) = model.graph.take() {
        let mut rewriter = GraphRewriter::new(graph);
        rewriter.join_gates();
        rewriter.join_doublings();
        rewriter.name_hard_swishes();
        let scales = rewriter.name_scales();
        rewriter.merge_scales(scales);
        rewriter.read_small_pictures();
        model.graph = Some(rewriter.finish());
    }
    model.encode_to_vec().into()
}

/// A graph that is being rewritten. An operation that is no longer needed has no outputs; [`GraphRewriter::finish`]
/// removes it.
struct GraphRewriter {
    nodes: Vec<Node>,
    /// New operations. The key is the index of the existing operation before which they run.
    inserted: BTreeMap<usize, Vec<Node>>,
    weights: BTreeMap<String, Tensor>,
    /// The operations that read a tensor, by the tensor's name.
    readers: BTreeMap<String, Vec<usize>>,
    rest: Graph,
}

/// A batch normalisation that stands for x · `factor` + `offset`.
struct Scale {
    node: usize,
    factor: f32,
    offset: f32,
}

impl GraphRewriter {
    fn new(mut graph: Graph) -> Self {
        let named = |weight: Tensor| (weight.name().to_string(), weight);
        let mut weights: BTreeMap<String, Tensor> = std::mem::take(&mut graph.weights)
            .into_iter()
            .map(named)
            .collect();
        let mut nodes = std::mem::take(&mut graph.nodes);
        nodes.retain(|node| match constant(node) {
            Some(weight) => {
                weights.insert(weight.name().into(), weight);
                false
            }
            None => true,
        });
        let mut readers: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (at, node) in nodes.iter().enumerate() {
            for input in &node.inputs {
                readers.entry(input.clone()).or_default().push(at);
            }
        }
        // Give each output of the model a placeholder reader, because it is read from outside the graph.
        for output in &graph.outputs {
            readers.entry(output.name().into()).or_default().push(usize::MAX);
        }
        Self {
            nodes,
            inserted: BTreeMap::new(),
            weights,
            readers,
            rest: graph,
        }
    }

    fn finish(mut self) -> Graph {
        let mut nodes = Vec::new();
        for (at, node) in self.nodes.into_iter().enumerate() {
            nodes.extend(self.inserted.remove(&at).unwrap_or_default());
            nodes.extend(Some(node).filter(|node| !node.outputs.is_empty()));
        }
        nodes.extend(self.inserted.into_values().flatten());
        let needed: BTreeSet<&String> = nodes.iter().flat_map(|node| &node.inputs).collect();
        self.weights.retain(|name, _| needed.contains(name));
        self.rest.nodes = nodes;
        self.rest.weights = self.weights.into_values().collect();
        self.rest
    }

    /// Rewrites x + x · gate as x · (gate + 1), which is less work: the tensor `gate` has only one number per channel.
    fn join_gates(&mut self) {
        let one = self.add_weight("gate", "one", vec![1], &[1.0]);
        for times in 0..self.nodes.len() {
            let Some(add) = self
                .only_reader(times, "Add")
                .filter(|_| self.nodes[times].is("Mul"))
            else {
                continue;
            };
            let [x, gate] = &self.nodes[times].inputs[..] else {
                continue;
            };
            if self.nodes[add].inputs.contains(x) && !self.weights.contains_key(gate) {
                let (x, gate) = (x.clone(), gate.clone());
                let (larger, result) = (self.result(times).to_string(), self.result(add).to_string());
                self.nodes[times] = Node::new("Add", vec![gate, one.clone()], larger.clone(), Vec::new());
                self.nodes[add] = Node::new("Mul", vec![x.clone(), larger], result, Vec::new());
                self.readers
                    .entry(x)
                    .or_default()
                    .retain(|reader| *reader != times);
            }
        }
    }

    /// Rewrites each hard swish activation, x · min(max(x + 3, 0), 6) ÷ 6, as x · HardSigmoid(x).
    fn name_hard_swishes(&mut self) {
        for add in 0..self.nodes.len() {
            let Some((x, [clip, times, divide])) = self.hard_swish(add) else {
                continue;
            };
            let gate = self.result(add).to_string();
            let result = self.result(divide).to_string();
            let line = [
                Attribute::of_number("alpha", 1.0 / 6.0),
                Attribute::of_number("beta", 0.5),
            ];
            self.nodes[add] = Node::new("HardSigmoid", vec![x.clone()], gate.clone(), line.into());
            self.nodes[times] = Node::new("Mul", vec![x, gate], result, Vec::new());
            self.nodes[clip].outputs.clear();
            self.nodes[divide].outputs.clear();
        }
    }

    /// Matches a hard swish that begins with the addition at index `add`. Returns the name of its input, and the
    /// indices of its `Clip`, `Mul` and `Div` operations.
    fn hard_swish(&self, add: usize) -> Option<(String, [usize; 3])> {
        let (x, three) = self.with_number(add, "Add")?;
        let clip = self.only_reader(add, "Clip")?;
        let times = self.only_reader(clip, "Mul")?;
        let divide = self.only_reader(times, "Div")?;
        let input = |node: usize, at: usize| self.nodes[node].inputs.get(at);
        let numbers = [input(clip, 1)?, input(clip, 2)?, input(divide, 1)?].map(|name| self.number(name));
        let fits = three == 3.0
            && numbers == [Some(0.0), Some(6.0), Some(6.0)]
            && self.nodes[times].inputs.contains(&x);
        fits.then_some((x, [clip, times, divide]))
    }

    /// Rewrites each scale (x · factor + offset, with two constant numbers) as a batch normalisation.
    fn name_scales(&mut self) -> Vec<Scale> {
        let mut scales = Vec::new();
        // Number of channels of the tensors that come from convolutions.
        let mut channels: BTreeMap<String, usize> = BTreeMap::new();
        for at in 0..self.nodes.len() {
            if let Some((x, factor, add, offset)) = self.scale(at)
                && let Some(count) = channels.get(&x).copied()
            {
                let result = self.result(add).to_string();
                // Factor, offset, mean and variance of each channel.
                let numbers = [factor, offset, 0.0, 1.0]
                    .into_iter()
                    .zip(["factor", "offset", "mean", "variance"]);
                let numbers = numbers.map(|(value, name)| {
                    self.add_weight(&result, name, vec![count as i64], &vec![value; count])
                });
                let inputs = std::iter::once(x).chain(numbers.collect::<Vec<_>>()).collect();
                let exact = Attribute::of_number("epsilon", 0.0);
                self.nodes[at] = Node::new("BatchNormalization", inputs, result, vec![exact]);
                self.nodes[add].outputs.clear();
                scales.push(Scale {
                    node: at,
                    factor,
                    offset,
                });
            }
            let node = &self.nodes[at];
            let known = |input: usize| channels.get(node.inputs.get(input)?).copied();
            let count = match node.operator() {
                "Conv" => node.inputs.get(1).and_then(|kernel| self.first_side(kernel)),
                "BatchNormalization" | "HardSigmoid" | "Relu" => known(0),
                "Mul" => known(0).filter(|count| known(1) == Some(*count)),
                _ => None,
            };
            if let (Some(count), Some(result)) = (count, node.outputs.first()) {
                channels.insert(result.clone(), count);
            }
        }
        scales
    }

    /// Matches the pattern x · factor + offset, starting with the multiplication at index `times`. Returns the name of
    /// x, the factor, the index of the addition, and the offset.
    fn scale(&self, times: usize) -> Option<(String, f32, usize, f32)> {
        let (x, factor) = self.with_number(times, "Mul")?;
        let add = self.only_reader(times, "Add")?;
        let (_, offset) = self.with_number(add, "Add")?;
        Some((x, factor, add, offset))
    }

    /// Folds each scale (x · factor + offset) into the weights of the convolutions that read its result. A scale stays
    /// if such a convolution pads its input with zeros, because the padding must not be scaled.
    fn merge_scales(&mut self, scales: Vec<Scale>) {
        for scale in scales {
            let result = self.result(scale.node).to_string();
            let readers = self.readers.get(&result).cloned().unwrap_or_default();
            let kernels: Option<Vec<Tensor>> = readers.iter().map(|reader| self.kernel(*reader)).collect();
            let Some(kernels) = kernels else {
                continue;
            };
            let x = self.nodes[scale.node].inputs[0].clone();
            for (reader, kernel) in readers.iter().zip(kernels) {
                self.merge_scale(&scale, &x, *reader, &kernel);
            }
            self.nodes[scale.node].outputs.clear();
            let others = self.readers.entry(x).or_default();
            others.retain(|reader| *reader != scale.node);
            others.extend(readers);
        }
    }

    /// The kernel of the operation at index `at`, if it is an ungrouped convolution without padding whose kernel and
    /// bias are constants.
    fn kernel(&self, at: usize) -> Option<Tensor> {
        let node = self.nodes.get(at)?;
        let borderless = node
            .attribute("pads")
            .is_none_or(|pads| pads.integers.iter().all(|pad| *pad == 0));
        let one_group = node.attribute("group").is_none_or(|group| group.integer() == 1);
        let known = node
            .inputs
            .get(2)
            .is_none_or(|bias| self.weights.contains_key(bias));
        let fits =
            node.is("Conv") && borderless && one_group && known && node.attribute("auto_pad").is_none();
        let name = node.inputs.get(1).filter(|_| fits)?;
        self.first_side(name)?;
        self.weights.get(name).cloned()
    }

    fn merge_scale(&mut self, scale: &Scale, x: &str, reader: usize, kernel: &Tensor) {
        let values = kernel.values();
        let result = self.result(reader).to_string();
        let outputs = kernel.shape[0] as usize;
        let bias = self.nodes[reader]
            .inputs
            .get(2)
            .and_then(|name| self.weights.get(name))
            .map(Tensor::values);
        let mut bias = bias.unwrap_or_else(|| vec![0.0; outputs]);
        for (bias, values) in bias.iter_mut().zip(values.chunks_exact(values.len() / outputs)) {
            *bias += scale.offset * values.iter().sum::<f32>();
        }
        let values: Vec<f32> = values.iter().map(|value| value * scale.factor).collect();
        let kernel = self.add_weight(&result, "kernel", kernel.shape.clone(), &values);
        let bias = self.add_weight(&result, "bias", vec![outputs as i64], &bias);
        self.nodes[reader].inputs = vec![x.into(), kernel, bias];
    }

    fn add_weight(&mut self, result: &str, name: &str, shape: Vec<i64>, values: &[f32]) -> String {
        let name = format!("{result}/{name}");
        self.weights
            .insert(name.clone(), Tensor::of(name.clone(), shape, values));
        name
    }

    /// Inserts an operation before the one at index `at`, and after those that were inserted there earlier.
    fn insert(&mut self, at: usize, node: Node) {
        self.inserted.entry(at).or_default().push(node);
    }

    /// Name of the only tensor that an operation makes.
    fn result(&self, at: usize) -> &str {
        self.nodes[at].outputs.first().map_or("", String::as_str)
    }

    /// Index of the only operation that reads the result of the operation at index `at`. `None` unless there is exactly
    /// one reader and its type is `operator`.
    fn only_reader(&self, at: usize, operator: &str) -> Option<usize> {
        match self.readers.get(self.result(at))?[..] {
            [reader] => self.nodes.get(reader)?.is(operator).then_some(reader),
            _ => None,
        }
    }

    /// Length of the first dimension of the weight with this name; for a convolution's kernel, the number of output
    /// channels. `None` if the weight has no values.
    fn first_side(&self, name: &str) -> Option<usize> {
        let weight = self
            .weights
            .get(name)
            .filter(|weight| !weight.values().is_empty())?;
        weight.shape.first().map(|side| *side as usize)
    }

    /// The weight with this name, if it is one number.
    fn number(&self, name: &str) -> Option<f32> {
        match self.weights.get(name)?.values()[..] {
            [number] => Some(number),
            _ => None,
        }
    }

    /// Matches an operation of type `operator` at index `at` that combines a tensor with one constant number. Returns
    /// the tensor's name and the number.
    fn with_number(&self, at: usize, operator: &str) -> Option<(String, f32)> {
        let node = self.nodes.get(at).filter(|node| node.is(operator))?;
        let [a, b] = &node.inputs[..] else {
            return None;
        };
        let with = |x: &String, number: &String| {
            let is_weight = self.weights.contains_key(x);
            (!is_weight).then_some((x.clone(), self.number(number)?))
        };
        with(a, b).or_else(|| with(b, a))
    }
}

/// The tensor of an operation of type `Constant`.
fn constant(node: &Node) -> Option<Tensor> {
    let value = node.attribute("value").filter(|_| node.is("Constant"))?;
    let mut tensor = value.tensor.clone()?;
    tensor.name = Some(node.outputs.first()?.clone());
    Some(tensor)
}

#[cfg(test)]
mod tests;
