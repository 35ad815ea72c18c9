//! The formats in which detectors are exported to ONNX.

use serde::Deserialize;

/// An export format. The shapes below leave out the first dimension (the batch); `classes` is the number of classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Export {
    /// Output of shape `[boxes, 5 + classes]`. Each box has its centre, its size, the confidence that it holds an
    /// object, and a confidence for each class.
    Yolov5,
    /// Output of shape `[4 + classes, boxes]`. Each box has its centre, its size and a confidence for each class.
    /// YOLO11 uses this format too.
    Yolov8,
    /// Output of shape `[boxes, 6]`. Each box has two corners, a confidence and a class. YOLOv8 and YOLO11 use this
    /// format too if they were exported with `nms=True`.
    Yolov10,
    /// Like [`Export::Yolov5`], but each box belongs to a cell in one of three grids over the picture. The box's centre
    /// and size are relative to that cell.
    Yolox,
    /// Three outputs give each box's class, corners and confidence: `labels[boxes]`, `boxes[boxes, 4]`,
    /// `scores[boxes]`.
    RtDetr,
    /// RT-DETR as Ultralytics exports it. Output of shape `[boxes, 6]`. Each box has its centre and size, as fractions
    /// of the input's size, a confidence and a class.
    UltralyticsRtDetr,
    /// Two outputs. `dets[boxes, 4]` has each box's centre and size, as fractions of the input's size. `labels[boxes,
    /// classes + 1]` has the class scores before the sigmoid function; its last column is unused. If another
    /// column is the unused one, the manifest names a class for each column, and `""` for that one.
    RfDetr,
    /// Two outputs. `pred_boxes[boxes, 4]` has each box's centre and size, as fractions of the input's size.
    /// `logits[boxes, classes + 1]` has the class scores before softmax; its last column means "no object".
    Detr,
}
