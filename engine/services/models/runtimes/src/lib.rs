//! Runs neural networks with rten, or with ONNX Runtime where it is installed.
