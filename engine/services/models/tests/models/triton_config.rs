//! Triton's model configuration.

use holdfast_models::read_triton_config;

#[test]
fn settings_are_read_or_rejected_by_name() {
    let config = r#"{"backend": "onnxruntime", "maxBatchSize": 8, "input": [{"name": "x", "dims": [3], "optional": false}],
        "dynamic_batching": {"max_queue_delay_microseconds": "100"}, "instance_group": [{"count": 2}, {"count": 1}]}"#;
    let retuning = read_triton_config(config).unwrap();
    assert_eq!(
        (
            retuning.batch_rows,
            retuning.delay_micros,
            retuning.instances
        ),
        (Some(8), Some(100), Some(3))
    );

    for (config, name) in [
        (
            r#"{"version_policy": {"specific": {"versions": [1]}}}"#,
            "`version_policy`",
        ),
        (r#"{"sequenceBatching": {}}"#, "`sequence_batching`"),
        (
            r#"{"output": [{"label_filename": "labels.txt"}]}"#,
            "`output.label_filename`",
        ),
        (r#"{"max_batch_size": "many"}"#, "`max_batch_size`"),
    ] {
        let detail = read_triton_config(config).unwrap_err().detail;
        assert!(detail.contains(name), "{detail}");
    }
}
