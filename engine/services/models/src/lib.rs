//! Serves machine-learning models: versions, batching, and a log of predictions.
