use ort::value::TensorRef;

use super::*;
use crate::recognise::session;

/// A model with the input `x`, a picture of any size, and the output `y`.
fn model(nodes: Vec<Node>, weights: Vec<Tensor>) -> Vec<u8> {
    Model::file(
        nodes,
        weights,
        crate::recognise::onnx::Element::Float,
        &[("", 12)],
    )
}

/// A model with three convolutions. As in PP-OCR, each of the first two is followed by a scale (x · a + b), a hard
/// swish and another scale. Only the second convolution has no padding.
fn layers() -> Vec<u8> {
    let numbers = [
        ("zero", 0.0),
        ("three", 3.0),
        ("six", 6.0),
        ("factor", 1.7),
        ("offset", -0.4),
    ];
    let mut weights: Vec<Tensor> = numbers
        .map(|(name, number)| Tensor::of(name.into(), vec![1], &[number]))
        .into();
    let kernel: Vec<f32> = (0..36).map(|i| (i * 7 % 11) as f32 / 11.0 - 0.4).collect();
    weights.push(Tensor::of("wide".into(), vec![2, 2, 3, 3], &kernel));
    weights.push(Tensor::of("narrow".into(), vec![2, 2, 1, 1], &kernel[..4]));
    let mut nodes = Vec::new();
    let mut last = "x".to_string();
    let mut add = |operator: &str, inputs: &[&str]| {
        let inputs: Vec<String> = inputs
            .iter()
            .map(|name| {
                if name.is_empty() {
                    last.clone()
                } else {
                    (*name).into()
                }
            })
            .collect();
        let border = operator == "Conv" && inputs[1] == "wide";
        let pads = border.then(|| Attribute::of_integers("pads", &[1; 4]));
        last = format!("t{}", nodes.len());
        nodes.push(Node::new(
            operator,
            inputs,
            last.clone(),
            pads.into_iter().collect(),
        ));
        last.clone()
    };
    for kernel in ["wide", "narrow"] {
        add("Conv", &["", kernel]);
        add("Mul", &["factor", ""]);
        let x = add("Add", &["", "offset"]);
        add("Add", &["", "three"]);
        add("Clip", &["", "zero", "six"]);
        add("Mul", &[&x, ""]);
        add("Div", &["", "six"]);
        add("Mul", &["factor", ""]);
        add("Add", &["", "offset"]);
    }
    add("Conv", &["", "wide"]);
    if let Some(node) = nodes.last_mut() {
        node.outputs = vec!["y".into()];
    }
    model(nodes, weights)
}

#[test]
fn a_simplified_model_has_fewer_operations_and_the_same_results() {
    let whole = layers();
    let short = simplified(&whole);
    let graph = Model::parse(&short).and_then(|model| model.graph).unwrap();
    let operators: Vec<&str> = graph.nodes.iter().map(Node::operator).collect();
    let layer = ["Conv", "BatchNormalization", "HardSigmoid", "Mul"];
    // The scale (x · a + b) before the second convolution is folded into that convolution's weights. The scale before
    // the last convolution stays, because that convolution has padding.
    assert_eq!(
        operators,
        [&layer[..], &layer, &["BatchNormalization", "Conv"]].concat()
    );

    assert_same_results(&whole, &short);
}

/// Checks that the original and the simplified model give the same result for a 5 × 4 picture with two channels.
fn assert_same_results(whole: &[u8], short: &[u8]) {
    let Some(environment) = session::for_tests() else {
        return;
    };
    let picture: Vec<f32> = (0..2 * 5 * 4).map(|i| (i * 5 % 13) as f32 / 4.0 - 1.5).collect();
    let [whole, short] = [whole, short].map(|model| {
        let mut session = session::load(environment, model, 1).unwrap();
        let x = TensorRef::from_array_view(([1_usize, 2, 5, 4], &picture[..])).unwrap();
        let outputs = session.run(ort::inputs!["x" => x]).unwrap();
        let (shape, values) = outputs[0].try_extract_tensor::<f32>().unwrap();
        (shape.to_vec(), values.to_vec())
    });
    assert_eq!(whole.0, short.0);
    for (whole, short) in whole.1.iter().zip(&short.1) {
        assert!(
            (whole - short).abs() < 1e-4 * whole.abs().max(1.0),
            "{whole} became {short}"
        );
    }
}

#[test]
fn two_doublings_become_convolutions_of_single_pixels() {
    let weight = |name: &str, shape: &[i64]| {
        let count = shape.iter().product::<i64>();
        let values: Vec<f32> = (0..count).map(|i| (i * 7 % 17) as f32 / 17.0 + 0.1).collect();
        Tensor::of(name.into(), shape.into(), &values)
    };
    let weights = vec![
        weight("first", &[2, 3, 2, 2]),
        weight("second", &[3, 1, 2, 2]),
        weight("bias", &[1, 3, 1, 1]),
        weight("norm", &[3]),
        Tensor::of("offset".into(), vec![1], &[-0.3]),
    ];
    let node = |operator: &str, inputs: &[&str], output: &str| {
        let doubling = operator == "ConvTranspose";
        let strides = doubling.then(|| Attribute::of_integers("strides", &[2, 2]));
        let inputs = inputs.iter().map(|input| (*input).into()).collect();
        Node::new(operator, inputs, output.into(), strides.into_iter().collect())
    };
    let nodes = vec![
        node("Sigmoid", &["x"], "gate"),
        node("Mul", &["x", "gate"], "part"),
        node("Add", &["x", "part"], "gated"),
        node("ConvTranspose", &["gated", "first"], "a"),
        node("Add", &["a", "bias"], "b"),
        node("BatchNormalization", &["b", "norm", "norm", "norm", "norm"], "c"),
        node("Relu", &["c"], "d"),
        node("ConvTranspose", &["d", "second"], "e"),
        node("Add", &["e", "offset"], "y"),
    ];
    let whole = model(nodes, weights);
    let short = simplified(&whole);
    let graph = Model::parse(&short).and_then(|model| model.graph).unwrap();
    let operators: Vec<&str> = graph.nodes.iter().map(Node::operator).collect();
    let expected = [
        "Sigmoid",
        "Add",
        "Mul",
        "Conv",
        "BatchNormalization",
        "Relu",
        "Conv",
        "DepthToSpace",
    ];
    assert_eq!(operators, expected);
    assert_same_results(&whole, &short);
}

#[test]
fn pictures_are_read_before_they_are_enlarged() {
    let weight = |name: &str, shape: &[i64]| {
        let count = shape.iter().product::<i64>();
        let values: Vec<f32> = (0..count).map(|i| (i * 7 % 17) as f32 / 17.0 - 0.4).collect();
        Tensor::of(name.into(), shape.into(), &values)
    };
    let weights = vec![
        weight("mixture", &[4, 2, 1, 1]),
        weight("four to two", &[2, 4, 3, 3]),
        weight("six to three", &[3, 6, 3, 3]),
        Tensor::of("norm".into(), vec![3], &[0.5, 2.0, 1.5]),
        // The input `roi` of `Resize`. It is empty, because the resizing mode in this test does not use it.
        Tensor::of("part".into(), vec![0], &[]),
        Tensor::of("twice".into(), vec![4], &[1.0, 1.0, 2.0, 2.0]),
        Tensor::of("four times".into(), vec![4], &[1.0, 1.0, 4.0, 4.0]),
    ];
    let node = |operator: &str, inputs: &[&str], output: &str| {
        let attributes = match operator {
            "Resize" => vec![
                Attribute::of_text("mode", "nearest"),
                Attribute::of_text("coordinate_transformation_mode", "asymmetric"),
                Attribute::of_text("nearest_mode", "floor"),
            ],
            "Concat" => vec![Attribute::of_integer("axis", 1)],
            "Conv" if inputs[1] != "mixture" => vec![Attribute::of_integers("pads", &[1; 4])],
            _ => Vec::new(),
        };
        let inputs = inputs.iter().map(|input| (*input).into()).collect();
        Node::new(operator, inputs, output.into(), attributes)
    };
    let nodes = vec![
        node("Resize", &["x", "part", "twice"], "middle"),
        node("Resize", &["x", "part", "four times"], "large"),
        // Multiply each channel of the large picture by its own factor (the tensor `gate`). Then enlarge the
        // middle-sized picture to twice its size, and add it.
        node("Conv", &["large", "mixture"], "mixed"),
        node("GlobalAveragePool", &["mixed"], "means"),
        node("Sigmoid", &["means"], "gate"),
        node("Mul", &["mixed", "gate"], "gated"),
        node("Conv", &["middle", "mixture"], "middle mixed"),
        node("Resize", &["middle mixed", "part", "twice"], "doubled"),
        node("Add", &["gated", "doubled"], "sum"),
        node("Conv", &["sum", "four to two"], "read"),
        // Enlarge two smaller pictures, and concatenate them with the result so far.
        node("Resize", &["x", "part", "four times"], "small enlarged"),
        node("Resize", &["middle", "part", "twice"], "middle enlarged"),
        node("Concat", &["small enlarged", "middle enlarged", "read"], "joined"),
        node("Conv", &["joined", "six to three"], "all read"),
        node(
            "BatchNormalization",
            &["all read", "norm", "norm", "norm", "norm"],
            "y",
        ),
    ];
    let whole = model(nodes, weights);
    let short = simplified(&whole);
    let graph = Model::parse(&short).and_then(|model| model.graph).unwrap();
    let enlarged = graph.nodes.iter().filter(|node| node.is("Resize"));
    let enlarged: Vec<&str> = enlarged.map(|node| node.outputs[0].as_str()).collect();
    assert_eq!(enlarged, ["middle", "large", "small enlarged/half"]);
    assert_same_results(&whole, &short);
}

#[test]
fn an_unknown_file_stays_as_it_is() {
    let mut file = layers();
    // Append a protobuf field that ONNX does not define.
    file.extend([0xfa, 0x3f, 1, 0]);
    assert_eq!(simplified(&file), &file[..]);
    assert_eq!(simplified(b"no model"), &b"no model"[..]);
}
