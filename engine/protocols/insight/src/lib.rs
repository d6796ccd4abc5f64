//! Explains predictions, and measures how inputs and outputs drift.
