//! Record layouts. Each field has its first and last column, 1-based as in the Nacha rules.

/// The name and the fields of one kind of record.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Layout {
    pub name: &'static str,
    pub fields: &'static [(&'static str, usize, usize)],
}

macro_rules! layouts {
    ($($layout:ident $name:literal { $($field:ident $first:literal $last:literal),* })*) => {$(
        pub(crate) static $layout: Layout = Layout {
            name: $name,
            fields: &[("record_type", 1, 1), $((stringify!($field), $first, $last)),*],
        };
    )*};
}

layouts! {
    FILE_HEADER "file header" {
        priority_code 2 3,
        immediate_destination 4 13,
        immediate_origin 14 23,
        file_creation_date 24 29,
        file_creation_time 30 33,
        file_id_modifier 34 34,
        record_size 35 37,
        blocking_factor 38 39,
        format_code 40 40,
        immediate_destination_name 41 63,
        immediate_origin_name 64 86,
        reference_code 87 94
    }
    BATCH_HEADER "batch header" {
        service_class_code 2 4,
        company_name 5 20,
        company_discretionary_data 21 40,
        company_identification 41 50,
        standard_entry_class_code 51 53,
        company_entry_description 54 63,
        company_descriptive_date 64 69,
        effective_entry_date 70 75,
        settlement_date 76 78,
        originator_status_code 79 79,
        originating_dfi_identification 80 87,
        batch_number 88 94
    }
    IAT_BATCH_HEADER "IAT batch header" {
        service_class_code 2 4,
        iat_indicator 5 20,
        foreign_exchange_indicator 21 22,
        foreign_exchange_reference_indicator 23 23,
        foreign_exchange_reference 24 38,
        iso_destination_country_code 39 40,
        originator_identification 41 50,
        standard_entry_class_code 51 53,
        company_entry_description 54 63,
        iso_originating_currency_code 64 66,
        iso_destination_currency_code 67 69,
        effective_entry_date 70 75,
        settlement_date 76 78,
        originator_status_code 79 79,
        gateway_or_originating_dfi_identification 80 87,
        batch_number 88 94
    }
    ENTRY "entry detail" {
        transaction_code 2 3,
        receiving_dfi_identification 4 11,
        check_digit 12 12,
        dfi_account_number 13 29,
        amount 30 39,
        individual_identification_number 40 54,
        individual_name 55 76,
        discretionary_data 77 78,
        addenda_record_indicator 79 79,
        trace_number 80 94
    }
    CTX_ENTRY "CTX entry detail" {
        transaction_code 2 3,
        receiving_dfi_identification 4 11,
        check_digit 12 12,
        dfi_account_number 13 29,
        total_amount 30 39,
        identification_number 40 54,
        number_of_addenda_records 55 58,
        receiving_company_name 59 74,
        reserved 75 76,
        discretionary_data 77 78,
        addenda_record_indicator 79 79,
        trace_number 80 94
    }
    IAT_ENTRY "IAT entry detail" {
        transaction_code 2 3,
        receiving_dfi_identification 4 11,
        check_digit 12 12,
        number_of_addenda_records 13 16,
        reserved 17 29,
        amount 30 39,
        foreign_receiver_account_number 40 74,
        reserved_2 75 76,
        gateway_operator_ofac_screening_indicator 77 77,
        secondary_ofac_screening_indicator 78 78,
        addenda_record_indicator 79 79,
        trace_number 80 94
    }
    ADDENDA_02 "addenda 02" {
        addenda_type_code 2 3,
        reference_information_1 4 10,
        reference_information_2 11 13,
        terminal_identification_code 14 19,
        transaction_serial_number 20 25,
        transaction_date 26 29,
        authorization_code_or_expiration_date 30 35,
        terminal_location 36 62,
        terminal_city 63 77,
        terminal_state 78 79,
        trace_number 80 94
    }
    ADDENDA_05 "addenda 05" {
        addenda_type_code 2 3,
        payment_related_information 4 83,
        addenda_sequence_number 84 87,
        entry_detail_sequence_number 88 94
    }
    ADDENDA_10 "addenda 10" {
        addenda_type_code 2 3,
        transaction_type_code 4 6,
        foreign_payment_amount 7 24,
        foreign_trace_number 25 46,
        receiver_name 47 81,
        reserved 82 87,
        entry_detail_sequence_number 88 94
    }
    ADDENDA_11 "addenda 11" {
        addenda_type_code 2 3,
        originator_name 4 38,
        originator_street_address 39 73,
        reserved 74 87,
        entry_detail_sequence_number 88 94
    }
    ADDENDA_12 "addenda 12" {
        addenda_type_code 2 3,
        originator_city_and_state 4 38,
        originator_country_and_postal_code 39 73,
        reserved 74 87,
        entry_detail_sequence_number 88 94
    }
    ADDENDA_13 "addenda 13" {
        addenda_type_code 2 3,
        originating_dfi_name 4 38,
        originating_dfi_identification_number_qualifier 39 40,
        originating_dfi_identification 41 74,
        originating_dfi_branch_country_code 75 77,
        reserved 78 87,
        entry_detail_sequence_number 88 94
    }
    ADDENDA_14 "addenda 14" {
        addenda_type_code 2 3,
        receiving_dfi_name 4 38,
        receiving_dfi_identification_number_qualifier 39 40,
        receiving_dfi_identification 41 74,
        receiving_dfi_branch_country_code 75 77,
        reserved 78 87,
        entry_detail_sequence_number 88 94
    }
    ADDENDA_15 "addenda 15" {
        addenda_type_code 2 3,
        receiver_identification_number 4 18,
        receiver_street_address 19 53,
        reserved 54 87,
        entry_detail_sequence_number 88 94
    }
    ADDENDA_16 "addenda 16" {
        addenda_type_code 2 3,
        receiver_city_and_state 4 38,
        receiver_country_and_postal_code 39 73,
        reserved 74 87,
        entry_detail_sequence_number 88 94
    }
    ADDENDA_17 "addenda 17" {
        addenda_type_code 2 3,
        payment_related_information 4 83,
        addenda_sequence_number 84 87,
        entry_detail_sequence_number 88 94
    }
    ADDENDA_18 "addenda 18" {
        addenda_type_code 2 3,
        foreign_correspondent_bank_name 4 38,
        foreign_correspondent_bank_identification_number_qualifier 39 40,
        foreign_correspondent_bank_identification_number 41 74,
        foreign_correspondent_bank_branch_country_code 75 77,
        reserved 78 83,
        addenda_sequence_number 84 87,
        entry_detail_sequence_number 88 94
    }
    CHANGE "change addenda" {
        addenda_type_code 2 3,
        code 4 6,
        original_entry_trace_number 7 21,
        reserved 22 27,
        original_receiving_dfi_identification 28 35,
        corrected_data 36 64,
        reserved_2 65 79,
        trace_number 80 94
    }
    REJECTED_CHANGE "refused change addenda" {
        addenda_type_code 2 3,
        code 4 6,
        original_entry_trace_number 7 21,
        reserved 22 27,
        original_receiving_dfi_identification 28 35,
        corrected_data 36 64,
        change_code 65 67,
        trace_sequence_number 68 74,
        reserved_2 75 79,
        trace_number 80 94
    }
    RETURN "return addenda" {
        addenda_type_code 2 3,
        code 4 6,
        original_entry_trace_number 7 21,
        date_of_death 22 27,
        original_receiving_dfi_identification 28 35,
        addenda_information 36 79,
        trace_number 80 94
    }
    DISHONORED "dishonored return addenda" {
        addenda_type_code 2 3,
        code 4 6,
        original_entry_trace_number 7 21,
        reserved 22 27,
        original_receiving_dfi_identification 28 35,
        reserved_2 36 38,
        return_trace_number 39 53,
        return_settlement_date 54 56,
        return_reason_code 57 58,
        addenda_information 59 79,
        trace_number 80 94
    }
    CONTESTED "contested return addenda" {
        addenda_type_code 2 3,
        code 4 6,
        original_entry_trace_number 7 21,
        date_original_entry_returned 22 27,
        original_receiving_dfi_identification 28 35,
        original_settlement_date 36 38,
        return_trace_number 39 53,
        return_settlement_date 54 56,
        return_reason_code 57 58,
        dishonored_return_trace_number 59 73,
        dishonored_return_settlement_date 74 76,
        dishonored_return_reason_code 77 78,
        reserved 79 79,
        trace_number 80 94
    }
    BATCH_CONTROL "batch control" {
        service_class_code 2 4,
        entry_addenda_count 5 10,
        entry_hash 11 20,
        total_debit_amount 21 32,
        total_credit_amount 33 44,
        company_identification 45 54,
        message_authentication_code 55 73,
        reserved 74 79,
        originating_dfi_identification 80 87,
        batch_number 88 94
    }
    FILE_CONTROL "file control" {
        batch_count 2 7,
        block_count 8 13,
        entry_addenda_count 14 21,
        entry_hash 22 31,
        total_debit_amount 32 43,
        total_credit_amount 44 55,
        reserved 56 94
    }
    UNKNOWN_ADDENDA "addenda" {
        addenda_type_code 2 3
    }
    UNKNOWN "record" {}
}

/// Chooses the layout of a line by its record type and the entry class of its batch.
pub(crate) fn of(line: &str, class: &str) -> &'static Layout {
    match (line.as_bytes(), class) {
        ([b'1', ..], _) => &FILE_HEADER,
        ([b'5', ..], _) => &BATCH_HEADER,
        ([b'6', ..], "IAT") => &IAT_ENTRY,
        ([b'6', ..], "CTX") => &CTX_ENTRY,
        ([b'6', ..], _) => &ENTRY,
        ([b'7', rest @ ..], _) => addenda(rest),
        ([b'8', ..], _) => &BATCH_CONTROL,
        ([b'9', ..], _) => &FILE_CONTROL,
        _ => &UNKNOWN,
    }
}

fn addenda(text: &[u8]) -> &'static Layout {
    match text {
        [b'0', b'2', ..] => &ADDENDA_02,
        [b'0', b'5', ..] => &ADDENDA_05,
        [b'1', b'0', ..] => &ADDENDA_10,
        [b'1', b'1', ..] => &ADDENDA_11,
        [b'1', b'2', ..] => &ADDENDA_12,
        [b'1', b'3', ..] => &ADDENDA_13,
        [b'1', b'4', ..] => &ADDENDA_14,
        [b'1', b'5', ..] => &ADDENDA_15,
        [b'1', b'6', ..] => &ADDENDA_16,
        [b'1', b'7', ..] => &ADDENDA_17,
        [b'1', b'8', ..] => &ADDENDA_18,
        [b'9', b'8', b'C', b'6', b'1'..=b'9', ..] => &REJECTED_CHANGE,
        [b'9', b'8', ..] => &CHANGE,
        [b'9', b'9', b'R', b'6', b'1'..=b'9', ..] | [b'9', b'9', b'R', b'7', b'0', ..] => {
            &DISHONORED
        }
        [b'9', b'9', b'R', b'7', b'1'..=b'7', ..] => &CONTESTED,
        [b'9', b'9', ..] => &RETURN,
        _ => &UNKNOWN_ADDENDA,
    }
}
