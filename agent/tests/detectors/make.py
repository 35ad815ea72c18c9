"""Makes the small detectors that the tests of the recogniser kind `detector` use.

    pip install onnx==1.24.0 && python make.py

Each model finds the same two things, and gives them in the form of one export format: class 0 is what is red, class 1
what is blue. Its box encloses all pixels in which that colour has its highest value, and its confidence is this value,
1 being the brightest. So a photo with a red and a blue rectangle has known results, and they come out right only if the
picture was prepared as the format demands.
"""

import pathlib

import numpy as np
from onnx import TensorProto, checker, external_data_helper, helper, numpy_helper, save

SIDE = 64
# Number of boxes that YOLOX gives: one for each cell of its grids, with strides of 8, 16 and 32 pixels. YOLOv5 gives
# three for each cell.
CELLS = sum((SIDE // stride) ** 2 for stride in (8, 16, 32))
IMAGENET = (np.array([0.485, 0.456, 0.406]), np.array([0.229, 0.224, 0.225]))


class Graph:
    """A graph under construction. Each method adds a node and returns its output's name."""

    def __init__(self):
        self.nodes, self.constants = [], []

    def constant(self, value, kind=np.float32):
        name = f"c{len(self.constants)}"
        self.constants.append(numpy_helper.from_array(np.array(value, kind), name))
        return name

    def add(self, op, *inputs, out=None, **attributes):
        name = out or f"n{len(self.nodes)}"
        self.nodes.append(helper.make_node(op, list(inputs), [name], **attributes))
        return name

    def reshape(self, value, *shape, out=None):
        return self.add("Reshape", value, self.constant(shape, np.int64), out=out)

    def row(self, *values):
        """A row of values, which are numbers or names of single values."""
        single = [self.reshape(v, 1, 1) if isinstance(v, str) else self.constant([[v]]) for v in values]
        return self.add("Concat", *single, axis=1)

    def rows(self, *rows):
        return self.add("Concat", *rows, axis=0)


def colour_box(g, picture, channel, scale, shift):
    """Left, top, right, bottom and highest value (0 to 1) of a colour."""
    plane = g.add("Gather", picture, g.constant(channel, np.int64), axis=1)
    plane = g.add("Add", g.add("Mul", plane, g.constant(scale)), g.constant(shift))
    # Equal colours may differ in their last bits.
    plane = g.add("Div", g.add("Round", g.add("Mul", plane, g.constant(255))), g.constant(255))
    across = g.add("ReduceMax", plane, axes=[0, 1], keepdims=0)
    down = g.add("ReduceMax", plane, axes=[0, 2], keepdims=0)

    def end(line, last):
        at = g.add("Cast", g.add("ArgMax", line, axis=0, keepdims=0, select_last_index=last), to=TensorProto.FLOAT)
        return g.add("Add", at, g.constant(float(last)))

    highest = g.add("ReduceMax", plane, keepdims=0)
    return end(across, 0), end(down, 0), end(across, 1), end(down, 1), highest


def centred(g, box, unit=1.0):
    """Centre and size of a box, in units of so many pixels."""
    left, top, right, bottom, _ = box

    def half(a, b):
        return g.add("Mul", g.add("Add", a, b), g.constant(0.5 / unit))

    def size(a, b):
        return g.add("Mul", g.add("Sub", b, a), g.constant(1 / unit))

    return half(left, right), half(top, bottom), size(left, right), size(top, bottom)


def padded(g, rows, before, between, count, columns):
    """The first row after so many empty ones, the others after further ones, and empty rows up to `count`."""
    first = g.add("Slice", rows, g.constant([0], np.int64), g.constant([1], np.int64), g.constant([0], np.int64))
    rest = g.add("Slice", rows, g.constant([1], np.int64), g.constant([9], np.int64), g.constant([0], np.int64))
    after = count - before - between - 3

    def pad(value, top, bottom):
        return g.add("Pad", value, g.constant([top, 0, bottom, 0], np.int64))

    return g.reshape(g.rows(pad(first, before, between), pad(rest, 0, after)), 1, count, columns)


def finish(g, name, outputs, inputs=()):
    picture = helper.make_tensor_value_info("images", TensorProto.FLOAT, [1, 3, SIDE, SIDE])
    graph = helper.make_graph(g.nodes, name, [picture, *inputs], outputs, g.constants)
    model = helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8)
    checker.check_model(model, full_check=True)
    save(model, pathlib.Path(__file__).with_name(f"{name}.onnx"))


def value(name, *shape, kind=TensorProto.FLOAT):
    return helper.make_tensor_value_info(name, kind, shape)


def both(g, scale=(1, 1, 1), shift=(0, 0, 0), red=0, blue=2):
    return [colour_box(g, "images", channel, float(scale[channel]), float(shift[channel])) for channel in (red, blue)]


def yolo(name):
    g = Graph()
    red, blue = both(g, scale=[1 / 255] * 3, red=2, blue=0) if name == "yolox" else both(g)
    doubtful = g.add("Mul", red[4], g.constant(0.9))
    if name == "yolov8":
        # The third box shows the red thing again, less certainly.
        rows = g.rows(
            g.row(*centred(g, red), red[4], 0), g.row(*centred(g, blue), 0, blue[4]), g.row(*centred(g, red), doubtful, 0)
        )
        g.add("Transpose", padded(g, rows, 0, 0, CELLS, 6), perm=[0, 2, 1], out="output0")
        return finish(g, name, [value("output0", 1, 6, CELLS)])
    if name == "yolov10":
        rows = g.rows(g.row(*red, 0), g.row(*blue, 1), g.row(*red[:4], doubtful, 0))
        g.add("Identity", padded(g, rows, 0, 0, 20, 6), out="output0")
        return finish(g, name, [value("output0", 1, 20, 6)])
    if name == "yolov5":
        rows = g.rows(
            g.row(*centred(g, red), red[4], 1, 0), g.row(*centred(g, blue), blue[4], 0, 1), g.row(*centred(g, red), doubtful, 1, 0)
        )
        g.add("Identity", padded(g, rows, 0, 0, 3 * CELLS, 7), out="output0")
        return finish(g, name, [value("output0", 1, 3 * CELLS, 7)])

    def in_cell(box, x, y, stride):
        at_x, at_y, width, height = centred(g, box, stride)
        return (
            g.add("Sub", at_x, g.constant(float(x))),
            g.add("Sub", at_y, g.constant(float(y))),
            g.add("Log", width),
            g.add("Log", height),
        )

    # Counted from 0, the red thing is in column 3 and row 2 of the finest grid. The others are in the last two cells of
    # the coarsest.
    before = 2 * (SIDE // 8) + 3
    rows = g.rows(
        g.row(*in_cell(red, 3, 2, 8), red[4], 1, 0),
        g.row(*in_cell(blue, 0, 1, 32), blue[4], 0, 1),
        g.row(*in_cell(red, 1, 1, 32), doubtful, 1, 0),
    )
    g.add("Identity", padded(g, rows, before, CELLS - before - 3, CELLS, 7), out="output")
    finish(g, name, [value("output", 1, CELLS, 7)])


def rt_detr():
    g = Graph()
    red, blue = both(g)
    # The boxes refer to the size in the second input.
    size = g.add("Cast", "orig_target_sizes", to=TensorProto.FLOAT)
    scale = g.add("Div", g.add("Concat", size, size, axis=1), g.constant(float(SIDE)))
    g.reshape(g.add("Mul", g.rows(g.row(*red[:4]), g.row(*blue[:4])), scale), 1, 2, 4, out="boxes")
    g.reshape(g.row(red[4], blue[4]), 1, 2, out="scores")
    g.add("Identity", g.constant([[0, 1]], np.int64), out="labels")
    outputs = [value("labels", 1, 2, kind=TensorProto.INT64), value("boxes", 1, 2, 4), value("scores", 1, 2)]
    finish(g, "rt-detr", outputs, [value("orig_target_sizes", 1, 2, kind=TensorProto.INT64)])


def ultralytics_rt_detr() -> None:
    g = Graph()
    red, blue = both(g)
    rows = g.rows(g.row(*centred(g, red, SIDE), red[4], 0), g.row(*centred(g, blue, SIDE), blue[4], 1))
    g.reshape(rows, 1, 2, 6, out="output0")
    finish(g, "ultralytics-rt-detr", [value("output0", 1, 2, 6)])


def two_files() -> None:
    """A model whose weights are in a second file, which is not made."""
    g = Graph()
    g.add("Add", "images", g.constant(0.0), out="output0")
    external_data_helper.set_external_data(g.constants[0], "weights.data")
    g.constants[0].ClearField("raw_data")
    picture, output = (value(name, 1, 3, SIDE, SIDE) for name in ("images", "output0"))
    graph = helper.make_graph(g.nodes, "two-files", [picture], [output], g.constants)
    model = helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8)
    pathlib.Path(__file__).with_name("two-files.onnx").write_bytes(model.SerializeToString())


def with_logits(name, boxes, logits, row, inputs=()):
    """RF-DETR and DETR. `row(g, confidence, class)` gives a thing's values for two classes and the last one."""
    g = Graph()
    mean, deviation = IMAGENET
    red, blue = both(g, scale=deviation, shift=mean)
    g.reshape(g.rows(g.row(*centred(g, red, SIDE)), g.row(*centred(g, blue, SIDE))), 1, 2, 4, out=boxes)
    g.reshape(g.rows(g.row(*row(g, red[4], 0)), g.row(*row(g, blue[4], 1))), 1, 2, 3, out=logits)
    finish(g, name, [value(boxes, 1, 2, 4), value(logits, 1, 2, 3)], inputs)


def before_sigmoid(g, confidence, which):
    rest = g.add("Max", g.add("Sub", g.constant(1.0), confidence), g.constant(1e-6))
    score = g.add("Log", g.add("Div", confidence, rest))
    # The last class is certain, and must be ignored.
    return (score, -9.0, 9.0) if which == 0 else (-9.0, score, 9.0)


def before_softmax(g, confidence, which):
    score = g.add("Log", confidence)
    nothing = g.add("Log", g.add("Max", g.add("Sub", g.constant(1.0), confidence), g.constant(1e-6)))
    return (score, -30.0, nothing) if which == 0 else (-30.0, score, nothing)


for each in ("yolov5", "yolov8", "yolov10", "yolox"):
    yolo(each)
rt_detr()
ultralytics_rt_detr()
two_files()
with_logits("rf-detr", "dets", "labels", before_sigmoid)
mask = value("pixel_mask", 1, 64, 64, kind=TensorProto.INT64)
with_logits("detr", "pred_boxes", "logits", before_softmax, [mask])
