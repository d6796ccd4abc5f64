//! Batch prediction, with a closure as the model.
