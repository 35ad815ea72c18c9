//! Writes SigLIP 2's two transformers as ONNX files that multiply bytes, not floats. Start with [`vision`] and [`text`].
//!
//! The only arithmetic here is a division and a rounding, so every machine writes the same files. The weights' digest
//! must have been checked: anything unexpected in them is a panic.

use serde_json::Value;

use super::embedding::WIDTH;
use super::tokens::LENGTH;
use crate::recognise::onnx::{Attribute, Element, Model, Node, Tensor, floats};

/// The model sees each pack stretched to a square of this many pixels. It has learnt on 224, which takes twice the time
/// and names no more packs. At 128 it fails.
pub const SIDE: u32 = 160;
/// The side of a patch in pixels, and the patches in a row: in training, and here.
const PATCH: i64 = 16;
const LEARNT_GRID: i64 = 14;
const GRID: i64 = SIDE as i64 / PATCH;
const LAYERS: usize = 12;
const HEADS: i64 = 12;
const COLUMNS: i64 = WIDTH as i64;
/// The largest weight of a matrix as a byte. With more, the 16-bit sums of AVX2 would overflow.
const WEIGHT_MAX: f32 = 63.0;
/// The domain of ONNX Runtime's own operators.
const RUNTIME: &str = "com.microsoft";

/// The model that describes a picture. It takes bytes of the shape [1, [`SIDE`], [`SIDE`], 3].
pub fn vision(safetensors: &[u8]) -> Vec<u8> {
    let mut net = Net::new(safetensors, "vision_model", GRID * GRID);
    let pixels = net.cast("x");
    let pixels = net.transpose(&pixels, &[0, 3, 1, 2]);
    let pixels = net.with_number("Div", &pixels, 127.5);
    let pixels = net.with_number("Sub", &pixels, 1.0);
    let kernel = net.copy("embeddings.patch_embedding.weight", &[COLUMNS, 3, PATCH, PATCH]);
    let bias = net.copy("embeddings.patch_embedding.bias", &[COLUMNS]);
    let patches = net.op_with(
        "Conv",
        &[&pixels, &kernel, &bias],
        Attribute::of_integers("strides", &[PATCH; 2]),
    );
    let places = net.copy(
        "embeddings.position_embedding.weight",
        &[1, LEARNT_GRID, LEARNT_GRID, COLUMNS],
    );
    let (places, size) = (
        net.transpose(&places, &[0, 3, 1, 2]),
        net.integers(&[1, COLUMNS, GRID, GRID]),
    );
    let places = net.op_with(
        "Resize",
        &[&places, "", "", &size],
        Attribute::of_text("mode", "cubic"),
    );
    let x = net.op("Add", &[&patches, &places]);
    let x = net.with_integers("Reshape", &x, &[COLUMNS, -1]);
    let x = net.transpose(&x, &[1, 0]);
    let x = net.encoder(x);
    let x = net.norm(&x, "post_layernorm");

    // The head: one learnt token attends to all patches.
    let [matrices, biases] =
        ["weight", "bias"].map(|part| net.read(&format!("head.attention.in_proj_{part}")));
    let parts: Vec<_> = matrices.chunks(WIDTH * WIDTH).zip(biases.chunks(WIDTH)).collect();
    let x = net.quantise(&x);
    let [keys, values] = [parts[1], parts[2]].map(|(matrix, bias)| net.product(&x, matrix, bias));
    net.tokens = 1;
    let probe = net.copy("head.probe", &[1, COLUMNS]);
    let query = net.product(&Input::Floats(probe), parts[0].0, parts[0].1);
    let x = net.attend([query, keys, values], "head.attention");
    let x = net.perceptron(&x, "head.layernorm", "head.mlp");
    net.file(x, Element::U8)
}

/// The model that describes a text. It takes [`LENGTH`] tokens.
pub fn text(safetensors: &[u8]) -> Vec<u8> {
    let mut net = Net::new(safetensors, "text_model", LENGTH as i64);
    let (table, scales) = as_bytes(&net.read("embeddings.token_embedding.weight"), WIDTH, 127.0);
    let rows = scales.len() as i64;
    let tables = [
        net.constant(&[rows, COLUMNS], Element::I8, table),
        net.floats(&[rows, 1], &scales),
    ];
    let [x, scales] = tables.map(|table| net.op("Gather", &[&table, "x"]));
    let x = net.cast(&x);
    let x = net.op("Mul", &[&x, &scales]);
    let places = net.copy("embeddings.position_embedding.weight", &[LENGTH as i64, COLUMNS]);
    let x = net.op("Add", &[&x, &places]);
    let x = net.encoder(x);
    let last = net.with_integers("Gather", &x, &[-1]);
    let last = net.norm(&last, "final_layer_norm");
    let x = net.linear(&Input::Floats(last), "head");
    net.file(x, Element::I64)
}

/// Rounds each row to integers from `-max` to `max`. Returns them, and for each row the factor that gives it back.
fn as_bytes(matrix: &[f32], columns: usize, max: f32) -> (Vec<u8>, Vec<f32>) {
    let (mut bytes, mut scales) = (Vec::with_capacity(matrix.len()), Vec::new());
    for row in matrix.chunks(columns) {
        let scale = row.iter().fold(f32::EPSILON, |most, value| most.max(value.abs())) / max;
        bytes.extend(
            row.iter()
                .map(|value| ((value / scale).round() as i8).cast_unsigned()),
        );
        scales.push(scale);
    }
    (bytes, scales)
}

/// What a matrix is multiplied with: one row for each token.
enum Input {
    Floats(String),
    /// Each token has its own scale, because a few have far larger values than the rest.
    Bytes {
        bytes: String,
        scales: String,
    },
}

/// A graph that is being written. Methods add operations, and return the name of their result.
struct Net<'a> {
    /// The two parts of a file in the format safetensors: where each tensor is, and the numbers.
    header: Value,
    data: &'a [u8],
    /// What the names of this model's tensors begin with.
    prefix: &'a str,
    /// How many tokens the next operations work on.
    tokens: i64,
    nodes: Vec<Node>,
    weights: Vec<Tensor>,
}

impl<'a> Net<'a> {
    fn new(safetensors: &'a [u8], prefix: &'a str, tokens: i64) -> Self {
        let (length, rest) = safetensors.split_first_chunk().expect("the header's length");
        let (header, data) = rest.split_at(u64::from_le_bytes(*length) as usize);
        let header = serde_json::from_slice(header).expect("a header");
        Self {
            header,
            data,
            prefix,
            tokens,
            nodes: Vec::new(),
            weights: Vec::new(),
        }
    }

    fn file(mut self, result: String, input: Element) -> Vec<u8> {
        self.nodes
            .push(Node::new("Identity", vec![result], "y".into(), Vec::new()));
        Model::file(self.nodes, self.weights, input, &[("", 20), (RUNTIME, 1)])
    }

    fn encoder(&mut self, mut x: String) -> String {
        for layer in 0..LAYERS {
            let name = |part: &str| format!("encoder.layers.{layer}.{part}");
            let normed = self.norm(&x, &name("layer_norm1"));
            let normed = self.quantise(&normed);
            let parts =
                ["q", "k", "v"].map(|part| self.linear(&normed, &name(&format!("self_attn.{part}_proj"))));
            let attended = self.attend(parts, &name("self_attn"));
            x = self.op("Add", &[&x, &attended]);
            x = self.perceptron(&x, &name("layer_norm2"), &name("mlp"));
        }
        x
    }

    /// Attention with these queries, keys and values.
    fn attend(&mut self, parts: [String; 3], name: &str) -> String {
        let [queries, keys, values] =
            parts.map(|part| self.with_integers("Reshape", &part, &[1, -1, COLUMNS]));
        let x = self.op_with(
            "MultiHeadAttention",
            &[&queries, &keys, &values],
            Attribute::of_integer("num_heads", HEADS),
        );
        let x = self.with_integers("Reshape", &x, &[-1, COLUMNS]);
        let x = self.quantise(&x);
        self.linear(&x, &format!("{name}.out_proj"))
    }

    /// `x` plus what a perceptron of two layers makes of it.
    fn perceptron(&mut self, x: &str, norm: &str, name: &str) -> String {
        let y = self.norm(x, norm);
        let y = self.quantise(&y);
        let y = self.linear(&y, &format!("{name}.fc1"));
        let y = self.op_with("Gelu", &[&y], Attribute::of_text("approximate", "tanh"));
        let y = self.quantise(&y);
        let y = self.linear(&y, &format!("{name}.fc2"));
        self.op("Add", &[x, &y])
    }

    fn norm(&mut self, x: &str, name: &str) -> String {
        let [scale, bias] = ["weight", "bias"].map(|part| self.copy(&format!("{name}.{part}"), &[COLUMNS]));
        self.op_with(
            "LayerNormalization",
            &[x, &scale, &bias],
            Attribute::of_number("epsilon", 1e-6),
        )
    }

    /// Rounds to bytes, in which 128 stands for 0. A single token stays exact: that costs little time.
    fn quantise(&mut self, x: &str) -> Input {
        if self.tokens == 1 {
            return Input::Floats(x.into());
        }
        let sizes = self.op("Abs", &[x]);
        let largest = self.with_integers("ReduceMax", &sizes, &[1]);
        let scales = self.with_number("Div", &largest, 127.0);
        let flat = self.with_integers("Reshape", &scales, &[-1]);
        let zeros = self.constant(&[self.tokens], Element::U8, vec![128; self.tokens as usize]);
        let bytes = self.op_with(
            "QuantizeLinear",
            &[x, &flat, &zeros],
            Attribute::of_integer("axis", 0),
        );
        Input::Bytes { bytes, scales }
    }

    fn linear(&mut self, x: &Input, name: &str) -> String {
        let [matrix, bias] = ["weight", "bias"].map(|part| self.read(&format!("{name}.{part}")));
        self.product(x, &matrix, &bias)
    }

    /// Multiplies with a matrix that has one row for each output, and adds the bias.
    fn product(&mut self, x: &Input, matrix: &[f32], bias: &[f32]) -> String {
        let (outputs, inputs) = (bias.len(), matrix.len() / bias.len());
        let bias = self.floats(&[outputs as i64], bias);
        match x {
            Input::Floats(x) => {
                let matrix = self.floats(&[outputs as i64, inputs as i64], matrix);
                self.op_with("Gemm", &[x, &matrix, &bias], Attribute::of_integer("transB", 1))
            }
            Input::Bytes { bytes, scales } => {
                let (rows, factors) = as_bytes(matrix, inputs, WEIGHT_MAX);
                let turned = (0..inputs)
                    .flat_map(|input| rows[input..].iter().step_by(inputs))
                    .copied()
                    .collect();
                let matrix = self.constant(&[inputs as i64, outputs as i64], Element::I8, turned);
                let (one, factors) = (self.floats(&[], &[1.0]), self.floats(&[outputs as i64], &factors));
                let zero = self.constant(&[], Element::U8, vec![128]);
                let y = self.op("MatMulIntegerToFloat", &[bytes, &matrix, &one, &factors, &zero]);
                let y = self.op("Mul", &[&y, scales]);
                self.op("Add", &[&y, &bias])
            }
        }
    }

    fn cast(&mut self, x: &str) -> String {
        self.op_with("Cast", &[x], Attribute::of_integer("to", Element::Float as i64))
    }

    fn transpose(&mut self, x: &str, order: &[i64]) -> String {
        self.op_with("Transpose", &[x], Attribute::of_integers("perm", order))
    }

    fn with_number(&mut self, operator: &str, x: &str, number: f32) -> String {
        let number = self.floats(&[], &[number]);
        self.op(operator, &[x, &number])
    }

    fn with_integers(&mut self, operator: &str, x: &str, integers: &[i64]) -> String {
        let integers = self.integers(integers);
        self.op(operator, &[x, &integers])
    }

    fn op(&mut self, operator: &str, inputs: &[&str]) -> String {
        self.op_with(operator, inputs, None)
    }

    fn op_with(&mut self, operator: &str, inputs: &[&str], setting: impl Into<Option<Attribute>>) -> String {
        let (name, inputs) = (
            format!("n{}", self.nodes.len()),
            inputs.iter().map(|&input| input.into()),
        );
        let mut node = Node::new(
            operator,
            inputs.collect(),
            name.clone(),
            Vec::from_iter(setting.into()),
        );
        node.domain =
            matches!(operator, "MatMulIntegerToFloat" | "MultiHeadAttention").then(|| RUNTIME.into());
        self.nodes.push(node);
        name
    }

    /// The published tensor with this name.
    fn read(&self, name: &str) -> Vec<f32> {
        let place = &self.header[format!("{}.{name}", self.prefix)]["data_offsets"];
        let [from, to] = [0, 1].map(|at| place[at].as_u64().expect(name) as usize);
        floats(&self.data[from..to])
    }

    fn copy(&mut self, name: &str, shape: &[i64]) -> String {
        self.floats(shape, &self.read(name))
    }

    fn floats(&mut self, shape: &[i64], values: &[f32]) -> String {
        self.constant(
            shape,
            Element::Float,
            values.iter().flat_map(|value| value.to_le_bytes()).collect(),
        )
    }

    fn integers(&mut self, values: &[i64]) -> String {
        self.constant(
            &[values.len() as i64],
            Element::I64,
            values.iter().flat_map(|value| value.to_le_bytes()).collect(),
        )
    }

    fn constant(&mut self, shape: &[i64], element: Element, raw: Vec<u8>) -> String {
        let name = format!("w{}", self.weights.len());
        self.weights
            .push(Tensor::of_bytes(name.clone(), shape.into(), element, raw));
        name
    }
}
