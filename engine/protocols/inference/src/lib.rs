//! The messages of the Open Inference Protocol, over REST and gRPC.
