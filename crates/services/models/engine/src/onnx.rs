//! The fields of ONNX that describe a picture model. Only `classify.wasm` reads all of the file.

#[path = "../../../../guests/classify/src/operators.rs"]
mod operators;

use crate::{Description, Kind};
use pocketmesh_nn::{Error, printable};
use prost::Message;

macro_rules! names {
    ($($name:ident),*) => { &["Constant", $(stringify!($name)),*] };
}

const OPERATORS: &[&str] = operators::with_operators!(names);
/// Three copies of the largest picture, which a progressive JPEG needs, and the outputs of layers.
/// *Measured*: ResNet-50 and 24 megapixels need between 300 and 340 MiB.
pub const PICTURE_BYTES: u64 = 352 << 20;

// The tags are those of `onnx.proto`.

#[derive(Message)]
pub struct Model {
    #[prost(uint64, tag = 1)]
    pub version: u64,
    #[prost(message, required, tag = 7)]
    pub graph: Graph,
    #[prost(message, required, tag = 8)]
    pub operator_set: OperatorSet,
    #[prost(message, repeated, tag = 14)]
    pub metadata: Vec<Property>,
}

#[derive(Message)]
pub struct OperatorSet {
    #[prost(uint64, tag = 2)]
    pub version: u64,
}

#[derive(Message)]
pub struct Property {
    #[prost(string, tag = 1)]
    pub key: String,
    #[prost(string, tag = 2)]
    pub value: String,
}

#[derive(Message)]
pub struct Graph {
    #[prost(message, repeated, tag = 1)]
    pub nodes: Vec<Node>,
    #[prost(message, repeated, tag = 5)]
    pub weights: Vec<Tensor>,
    #[prost(message, repeated, tag = 11)]
    pub inputs: Vec<Port>,
    #[prost(message, repeated, tag = 12)]
    pub outputs: Vec<Port>,
}

#[derive(Message)]
pub struct Node {
    #[prost(string, repeated, tag = 1)]
    pub inputs: Vec<String>,
    #[prost(string, tag = 2)]
    pub output: String,
    #[prost(string, tag = 4)]
    pub operator: String,
    #[prost(message, repeated, tag = 5)]
    pub attributes: Vec<Attribute>,
}

#[derive(Message)]
pub struct Attribute {
    #[prost(string, tag = 1)]
    pub name: String,
    #[prost(int64, repeated, packed = "false", tag = 8)]
    pub integers: Vec<i64>,
    #[prost(uint32, tag = 20)]
    pub kind: u32,
}

#[derive(Message)]
pub struct Tensor {
    #[prost(uint64, repeated, packed = "false", tag = 1)]
    pub shape: Vec<u64>,
    #[prost(uint32, tag = 2)]
    pub element: u32,
    #[prost(float, repeated, tag = 4)]
    pub floats: Vec<f32>,
    #[prost(string, tag = 8)]
    pub name: String,
    #[prost(bool, tag = 14)]
    pub is_external: bool,
}

#[derive(Message)]
pub struct Port {
    #[prost(string, tag = 1)]
    pub name: String,
    #[prost(message, required, tag = 2)]
    pub kind: Type,
}

#[derive(Message)]
pub struct Type {
    #[prost(message, required, tag = 1)]
    pub tensor: TensorType,
}

#[derive(Message)]
pub struct TensorType {
    #[prost(uint32, tag = 1)]
    pub element: u32,
    #[prost(message, required, tag = 2)]
    pub shape: Shape,
}

#[derive(Message)]
pub struct Shape {
    #[prost(message, repeated, tag = 1)]
    pub dimensions: Vec<Dimension>,
}

#[derive(Message)]
pub struct Dimension {
    #[prost(uint32, tag = 1)]
    pub len: u32,
}

/// The number of the element type `f32`.
pub const FLOAT: u32 = 1;
/// The kind of an attribute that is a list of integers.
pub const INTEGERS: u32 = 7;

impl Port {
    /// An input or output of floats.
    pub fn new(name: &str, shape: &[u32]) -> Self {
        let mut kind = Type::default();
        kind.tensor.element = FLOAT;
        kind.tensor.shape.dimensions = shape.iter().map(|&len| Dimension { len }).collect();
        Self {
            name: name.into(),
            kind,
        }
    }

    /// 0 stands for any length.
    fn shape(&self) -> Vec<u32> {
        self.kind
            .tensor
            .shape
            .dimensions
            .iter()
            .map(|dimension| dimension.len)
            .collect()
    }

    fn is_picture(&self) -> bool {
        match self.shape()[..] {
            [0 | 1, height, width, 3] | [0 | 1, 0 | 3, height, width] => {
                height == width && self.kind.tensor.element == FLOAT
            }
            _ => false,
        }
    }
}

/// Fails for the usual reasons why `classify.wasm` cannot run a file.
pub fn describe(bytes: &[u8]) -> Result<Description, Error> {
    let Ok(Model {
        version: 1..,
        graph,
        metadata,
        ..
    }) = Model::decode(bytes)
    else {
        return Err(Error::new(
            "the file is neither GGUF nor ONNX; for safetensors, name the whole folder",
        ));
    };
    if !graph.inputs.iter().any(Port::is_picture) {
        return Err(Error::new(
            "the input of this ONNX model is no square picture; for texts, use GGUF or safetensors",
        ));
    }
    let mut used = graph.nodes.iter().map(|node| node.operator.as_str());
    if let Some(name) = used.find(|name| !OPERATORS.contains(name)) {
        return Err(Error::new(format!(
            "the operator `{name}` is not supported: use a convolutional network in floats"
        )));
    }
    if graph.weights.iter().any(|tensor| tensor.is_external) {
        return Err(Error::new(
            "the weights are in another file: export the model as one file",
        ));
    }
    let sizes = graph
        .weights
        .iter()
        .map(|tensor| tensor.shape.iter().copied().fold(1, u64::saturating_mul));
    let licence = metadata
        .iter()
        .find(|property| property.key == "model_license");
    let classes = graph
        .outputs
        .first()
        .and_then(|output| output.shape().into_iter().max());
    Ok(Description {
        generation: None,
        kind: Kind::Classify,
        architecture: "onnx".into(),
        licence: licence.map(|property| printable(&property.value)),
        parameters: sizes.fold(0, u64::saturating_add),
        context: 0,
        dimensions: classes.unwrap_or(0),
        // The guest copies the weights out of the file.
        working_memory: bytes.len() as u64 + PICTURE_BYTES,
    })
}
