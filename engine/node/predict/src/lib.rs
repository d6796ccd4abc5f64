//! Runs the rows of a file through a model, each once, and resumes after a crash.
