//! Reads ONNX files, and runs classical models and plain networks with the same bits on every machine.
