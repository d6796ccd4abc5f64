//! The worker with all scenarios.

holdfast_harness::worker!(holdfast_scenarios::SCENARIOS, holdfast_node::OFFERED);
