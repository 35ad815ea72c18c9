//! The parts of ONNX's file format that Rebound reads and writes, to simplify and to convert models.
//!
//! Messages that are only passed on are kept as bytes. [`Model::parse`] refuses a file with fields that these types do
//! not have, because writing it again would lose them.

use prost::Message;

/// The types of a tensor's elements, with ONNX's codes.
#[derive(Clone, Copy)]
pub enum Element {
    Float = 1,
    U8 = 2,
    I8 = 3,
    I64 = 7,
}

/// The version of the operators of one domain that a model uses.
#[derive(Clone, PartialEq, Message)]
struct OperatorSet {
    #[prost(string, tag = "1")]
    domain: String,
    #[prost(int64, tag = "2")]
    version: i64,
}

/// A whole file.
#[derive(Clone, PartialEq, Message)]
pub struct Model {
    #[prost(int64, optional, tag = "1")]
    ir_version: Option<i64>,
    #[prost(string, optional, tag = "2")]
    producer_name: Option<String>,
    #[prost(string, optional, tag = "3")]
    producer_version: Option<String>,
    #[prost(string, optional, tag = "4")]
    domain: Option<String>,
    #[prost(int64, optional, tag = "5")]
    model_version: Option<i64>,
    #[prost(string, optional, tag = "6")]
    doc: Option<String>,
    /// The model's operations and weights.
    #[prost(message, optional, tag = "7")]
    pub graph: Option<Graph>,
    #[prost(bytes = "vec", repeated, tag = "8")]
    operator_sets: Vec<Vec<u8>>,
    #[prost(bytes = "vec", repeated, tag = "14")]
    metadata: Vec<Vec<u8>>,
}

/// The operations of a model, in an order in which they can run.
#[derive(Clone, PartialEq, Message)]
pub struct Graph {
    /// The operations.
    #[prost(message, repeated, tag = "1")]
    pub nodes: Vec<Node>,
    #[prost(string, optional, tag = "2")]
    name: Option<String>,
    /// The graph's weights (ONNX's initializers). Operations of type `Constant` can hold further weights.
    #[prost(message, repeated, tag = "5")]
    pub weights: Vec<Tensor>,
    #[prost(string, optional, tag = "10")]
    doc: Option<String>,
    #[prost(bytes = "vec", repeated, tag = "11")]
    inputs: Vec<Vec<u8>>,
    /// The model's results.
    #[prost(message, repeated, tag = "12")]
    pub outputs: Vec<Value>,
    #[prost(bytes = "vec", repeated, tag = "13")]
    values: Vec<Vec<u8>>,
}

/// A named input or output of a model.
#[derive(Clone, PartialEq, Message)]
pub struct Value {
    /// The name.
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    #[prost(bytes = "vec", optional, tag = "2")]
    kind: Option<Vec<u8>>,
    #[prost(string, optional, tag = "3")]
    doc: Option<String>,
}

/// One operation.
#[derive(Clone, PartialEq, Message)]
pub struct Node {
    /// Names of the tensors that the operation reads: results of other operations, weights, or the model's inputs.
    #[prost(string, repeated, tag = "1")]
    pub inputs: Vec<String>,
    /// Names of the operation's results.
    #[prost(string, repeated, tag = "2")]
    pub outputs: Vec<String>,
    #[prost(string, optional, tag = "3")]
    name: Option<String>,
    /// The type, for example `Conv`.
    #[prost(string, optional, tag = "4")]
    pub operator: Option<String>,
    /// The settings.
    #[prost(message, repeated, tag = "5")]
    pub attributes: Vec<Attribute>,
    #[prost(string, optional, tag = "6")]
    doc: Option<String>,
    /// Who defines the operator; none: ONNX itself.
    #[prost(string, optional, tag = "7")]
    pub domain: Option<String>,
}

/// A setting of an operation. `kind` says which of the other fields holds the value.
#[derive(Clone, PartialEq, Message)]
pub struct Attribute {
    /// The name.
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    /// The value, if it is a number.
    #[prost(float, optional, tag = "2")]
    pub number: Option<f32>,
    /// The value, if it is an integer.
    #[prost(int64, optional, tag = "3")]
    pub integer: Option<i64>,
    #[prost(bytes = "vec", optional, tag = "4")]
    text: Option<Vec<u8>>,
    /// The value, if it is a tensor.
    #[prost(message, optional, tag = "5")]
    pub tensor: Option<Tensor>,
    #[prost(float, repeated, packed = "false", tag = "7")]
    numbers: Vec<f32>,
    /// The value, if it is a list of integers.
    #[prost(int64, repeated, packed = "false", tag = "8")]
    pub integers: Vec<i64>,
    #[prost(string, optional, tag = "13")]
    doc: Option<String>,
    #[prost(int32, optional, tag = "20")]
    kind: Option<i32>,
}

/// An array of numbers with its shape. The numbers are in `raw` (little-endian), or in the list field for their type.
#[derive(Clone, PartialEq, Message)]
pub struct Tensor {
    /// Length of each dimension.
    #[prost(int64, repeated, packed = "false", tag = "1")]
    pub shape: Vec<i64>,
    #[prost(int32, optional, tag = "2")]
    element: Option<i32>,
    #[prost(float, repeated, packed = "true", tag = "4")]
    floats: Vec<f32>,
    #[prost(int32, repeated, packed = "true", tag = "5")]
    small_integers: Vec<i32>,
    #[prost(int64, repeated, packed = "true", tag = "7")]
    integers: Vec<i64>,
    /// The name.
    #[prost(string, optional, tag = "8")]
    pub name: Option<String>,
    #[prost(bytes = "vec", optional, tag = "9")]
    raw: Option<Vec<u8>>,
}

impl Model {
    /// The file of a model with the input `x` and the floats `y` as its output, both of any shape. `versions` has the
    /// version of the operators of each domain.
    pub fn file(nodes: Vec<Node>, weights: Vec<Tensor>, input: Element, versions: &[(&str, i64)]) -> Vec<u8> {
        let value = |name: &str, element: Element| Value {
            name: Some(name.into()),
            kind: Some(vec![0x0a, 2, 0x08, element as u8]),
            doc: None,
        };
        let graph = Graph {
            nodes,
            name: Some("rebound".into()),
            weights,
            inputs: vec![value("x", input).encode_to_vec()],
            outputs: vec![value("y", Element::Float)],
            ..Graph::default()
        };
        let set = |&(domain, version): &(&str, i64)| OperatorSet {
            domain: domain.into(),
            version,
        };
        let model = Model {
            ir_version: Some(9),
            graph: Some(graph),
            operator_sets: versions.iter().map(|one| set(one).encode_to_vec()).collect(),
            ..Model::default()
        };
        model.encode_to_vec()
    }

    /// Parses a file. `None` if it is no model, or has fields that would be lost.
    pub fn parse(file: &[u8]) -> Option<Self> {
        let model = Self::decode(file).ok()?;
        (model.encode_to_vec() == file).then_some(model)
    }
}

impl Node {
    /// An operation with one result.
    pub fn new(operator: &str, inputs: Vec<String>, output: String, attributes: Vec<Attribute>) -> Self {
        Self {
            inputs,
            outputs: vec![output],
            operator: Some(operator.into()),
            attributes,
            ..Self::default()
        }
    }

    /// Whether this operation is ONNX's built-in operator with the name `operator`.
    pub fn is(&self, operator: &str) -> bool {
        self.operator() == operator && self.domain().is_empty()
    }

    /// The setting with that name.
    pub fn attribute(&self, name: &str) -> Option<&Attribute> {
        self.attributes.iter().find(|attribute| attribute.name() == name)
    }
}

impl Attribute {
    /// A setting that is a number.
    pub fn of_number(name: &str, value: f32) -> Self {
        /// ONNX's type code for an attribute that is one float.
        const NUMBER: i32 = 1;
        Self {
            name: Some(name.into()),
            number: Some(value),
            kind: Some(NUMBER),
            ..Self::default()
        }
    }

    /// A setting that is an integer.
    pub fn of_integer(name: &str, value: i64) -> Self {
        /// ONNX's type code for an attribute that is one integer.
        const INTEGER: i32 = 2;
        Self {
            name: Some(name.into()),
            integer: Some(value),
            kind: Some(INTEGER),
            ..Self::default()
        }
    }

    /// A setting that is a text.
    pub fn of_text(name: &str, value: &str) -> Self {
        /// ONNX's type code for an attribute that is one text.
        const TEXT: i32 = 3;
        Self {
            name: Some(name.into()),
            text: Some(value.into()),
            kind: Some(TEXT),
            ..Self::default()
        }
    }

    /// A setting that is a list of integers.
    pub fn of_integers(name: &str, values: &[i64]) -> Self {
        /// ONNX's type code for an attribute that is a list of integers.
        const INTEGERS: i32 = 7;
        Self {
            name: Some(name.into()),
            integers: values.into(),
            kind: Some(INTEGERS),
            ..Self::default()
        }
    }
}

impl Tensor {
    /// A tensor of floats.
    pub fn of(name: String, shape: Vec<i64>, values: &[f32]) -> Self {
        let raw = values.iter().flat_map(|value| value.to_le_bytes());
        Self::of_bytes(name, shape, Element::Float, raw.collect())
    }

    /// A tensor whose elements are in `raw`, little-endian.
    pub fn of_bytes(name: String, shape: Vec<i64>, element: Element, raw: Vec<u8>) -> Self {
        Self {
            shape,
            element: Some(element as i32),
            name: Some(name),
            raw: Some(raw),
            ..Self::default()
        }
    }

    /// The tensor's values. Empty if they are not floats, or if their number does not match the shape.
    pub fn values(&self) -> Vec<f32> {
        let values: Vec<f32> = match &self.raw {
            _ if self.element() != Element::Float as i32 => Vec::new(),
            Some(raw) => floats(raw),
            None => self.floats.clone(),
        };
        let count = self
            .shape
            .iter()
            .try_fold(1_i64, |count, side| count.checked_mul(*side));
        if count == i64::try_from(values.len()).ok() {
            values
        } else {
            Vec::new()
        }
    }
}

/// Reads floats that are little-endian.
pub fn floats(raw: &[u8]) -> Vec<f32> {
    raw.as_chunks()
        .0
        .iter()
        .copied()
        .map(f32::from_le_bytes)
        .collect()
}
