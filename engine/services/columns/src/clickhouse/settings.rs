//! ClickHouse's settings, from the URL or a `SETTINGS` clause. Each is implemented, listed here, or rejected.

use crate::settings::is_listed;
use holdfast_sql::{ErrorKind, Result, excerpt};

/// Settings that cannot change the result of a statement that succeeds.
const NO_EFFECT: [&str; 5] = [
    // Labels and logging. `password` is read before the request is dispatched, and no statement changes session state.
    "user password quota_key query_id session_id session_timeout session_check close_session log_comment log_queries \
     log_query_threads send_logs_level stacktrace",
    // Transport: the response declares its own encoding.
    "client_protocol_version enable_http_compression http_zlib_compression_level http_headers_progress_interval_ms \
     send_progress_in_http_headers wait_end_of_query http_wait_end_of_query buffer_size http_response_buffer_size \
     http_write_exception_in_output_format cancel_http_readonly_queries_on_client_close connect_timeout receive_timeout \
     send_timeout http_receive_timeout http_send_timeout",
    // Tuning of queries and of storage. Memory is limited by `columns.query_bytes`.
    "max_threads max_insert_threads max_block_size max_insert_block_size min_insert_block_size_* max_memory_usage \
     max_bytes_before_external_* max_query_size max_partitions_per_insert_block priority join_algorithm optimize_* \
     use_query_cache use_uncompressed_cache use_skip_indexes enable_analyzer distributed_product_mode load_balancing \
     index_granularity index_granularity_bytes min_bytes_for_wide_part min_rows_for_wide_part storage_policy",
    // Every write is synchronous, stored on a quorum and visible to every later read.
    "async_insert wait_for_async_insert async_insert_busy_timeout_ms insert_quorum insert_quorum_timeout mutations_sync \
     lightweight_deletes_sync alter_sync select_sequential_consistency insert_deduplicate",
    // These only permit more. Anything they permit that is not implemented is rejected where it is used.
    "allow_experimental_* allow_suspicious_* allow_nullable_key date_time_input_format input_format_skip_unknown_fields \
     input_format_null_as_default input_format_allow_errors_* cast_string_to_dynamic_use_inference",
];

/// Settings that would change a result, each with its only supported value.
const FIXED: [(&str, &str); 17] = [
    ("compress", "0"),
    ("decompress", "0"),
    ("session_timezone", "UTC"),
    ("limit", "0"),
    ("offset", "0"),
    ("extremes", "0"),
    ("max_result_rows", "0"),
    ("max_result_bytes", "0"),
    ("max_rows_to_read", "0"),
    ("result_overflow_mode", "throw"),
    ("format_csv_delimiter", ","),
    ("date_time_output_format", "simple"),
    ("input_format_with_names_use_header", "1"),
    ("input_format_defaults_for_omitted_fields", "1"),
    ("output_format_arrow_string_as_string", "1"),
    ("output_format_parquet_string_as_string", "1"),
    ("output_format_json_quote_64bit_integers", "0"),
];

/// Normalizes a boolean to ClickHouse's numeric form.
pub(super) fn normalized(value: &str) -> &str {
    match value.to_lowercase().as_str() {
        "true" => "1",
        "false" => "0",
        _ => value,
    }
}

/// Rejects a setting unless it has no effect.
pub(crate) fn check_no_effect(name: &str, value: &str) -> Result<()> {
    if is_listed(&NO_EFFECT, name) {
        return Ok(());
    }

    let advice = match FIXED.iter().find(|(fixed, _)| *fixed == name) {
        Some((_, only)) if normalized(value) == *only => return Ok(()),
        Some(("compress" | "decompress", _)) => {
            "use Content-Encoding instead of ClickHouse's own compression".to_owned()
        }
        Some((_, only)) => format!("the only supported value is '{only}'"),
        None => "remove it".to_owned(),
    };
    Err(ErrorKind::Unsupported.because(format!(
        "setting {} = '{}' is not supported; {advice}",
        excerpt(name),
        excerpt(value)
    )))
}
