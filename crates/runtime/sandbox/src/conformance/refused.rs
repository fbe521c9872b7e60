//! The directives of the suite that the profile does not satisfy: listed by file if a proposal is
//! switched off, and by line if there is another reason.
//!
//! Nothing is skipped. Every file runs, and each directive that does not conform must fail for a
//! reason that is listed for its file. A listed reason that no longer occurs fails the test too.

/// A proposal that the profile switches off.
pub(super) struct DisabledProposal {
    pub what: &'static str,
    /// Parts of the messages with which the engine or the script runner rejects it.
    pub says: &'static [&'static str],
    /// The files of the suite that use it. Some use it only in a few places.
    pub files: &'static str,
}

/// All disabled proposals. `specs/protocol/execution.md` §2 explains why they are off.
pub(super) const DISABLED: [DisabledProposal; 10] = [
    DisabledProposal {
        what: "the compact form of imports",
        says: &["compact imports proposal disabled"],
        files: "
            compact-import-section/binary-compact-imports compact-import-section/imports-compact
        ",
    },
    DisabledProposal {
        what: "garbage collection: structs, arrays, subtypes, and the constant expressions that \
            they introduced",
        says: &[
            "requires `gc` proposal",
            "gc proposal must be enabled",
            "not supported without the gc feature",
            "because the GC proposal is disabled",
            "gc support is not enabled",
            "global.get of locally defined global",
        ],
        files: "
            wasm-latest/data wasm-latest/elem wasm-latest/global wasm-latest/ref_null
            wasm-latest/type-canon wasm-latest/type-equivalence wasm-latest/type-rec
            bulk-memory/table_init custom-descriptors/array_new_exact
            custom-descriptors/binary-descriptors custom-descriptors/br_on_cast
            custom-descriptors/br_on_cast_desc_eq custom-descriptors/br_on_cast_desc_eq_fail
            custom-descriptors/br_on_cast_fail custom-descriptors/descriptors
            custom-descriptors/exact-casts custom-descriptors/exact-func-import
            custom-descriptors/exact custom-descriptors/ref_cast_desc_eq
            custom-descriptors/ref_get_desc custom-descriptors/struct_new_desc exceptions/cast
            exceptions/tag
            gc/array gc/array_copy gc/array_fill gc/array_init_data gc/array_init_elem
            gc/array_new_data gc/array_new_elem gc/br_on_cast gc/br_on_cast_fail gc/extern gc/i31
            gc/ref_cast gc/ref_eq gc/ref_test gc/struct gc/type-subtyping
        ",
    },
    DisabledProposal {
        what: "typed function references",
        says: &[
            "function references required",
            "function references support",
            "function-references proposal",
        ],
        files: "
            wasm-latest/br_on_non_null wasm-latest/br_on_null wasm-latest/br_table
            wasm-latest/call_ref wasm-latest/elem wasm-latest/global wasm-latest/instance
            wasm-latest/linking wasm-latest/local_init wasm-latest/ref wasm-latest/ref_as_non_null
            wasm-latest/ref_is_null wasm-latest/return_call wasm-latest/return_call_indirect
            wasm-latest/return_call_ref wasm-latest/table wasm-latest/type-equivalence
            wasm-latest/unreached-valid bulk-memory/table-sub custom-descriptors/exact-func-import
            exceptions/try_table function-references/br_on_non_null function-references/br_on_null
            function-references/br_table function-references/call_ref function-references/elem
            function-references/linking function-references/local_init function-references/ref
            function-references/ref_as_non_null function-references/ref_is_null
            function-references/ref_null function-references/return_call_ref
            function-references/table-sub function-references/table
            function-references/type-equivalence function-references/unreached-valid
        ",
    },
    DisabledProposal {
        what: "several memories",
        says: &["multiple memories"],
        files: "
            wasm-latest/instance custom-page-sizes/custom-page-sizes-invalid
            custom-page-sizes/custom-page-sizes multi-memory/address0 multi-memory/address1
            multi-memory/align0 multi-memory/binary0 multi-memory/data0 multi-memory/data1
            multi-memory/data_drop0 multi-memory/exports0 multi-memory/float_exprs0
            multi-memory/float_exprs1 multi-memory/float_memory0 multi-memory/imports0
            multi-memory/imports1 multi-memory/imports2 multi-memory/imports3 multi-memory/imports4
            multi-memory/linking0 multi-memory/linking1 multi-memory/linking2 multi-memory/linking3
            multi-memory/load0 multi-memory/load1 multi-memory/load2 multi-memory/memory-multi
            multi-memory/memory_copy0 multi-memory/memory_copy1 multi-memory/memory_fill0
            multi-memory/memory_grow multi-memory/memory_init0 multi-memory/memory_size0
            multi-memory/memory_size1 multi-memory/memory_size2 multi-memory/memory_size_import
            multi-memory/memory_trap0 multi-memory/memory_trap1 multi-memory/start0
            multi-memory/store0 multi-memory/store1 multi-memory/store2 multi-memory/traps0
            simd/simd_memory-multi compact-import-section/imports-compact
        ",
    },
    DisabledProposal {
        what: "memories and tables with 64-bit addresses",
        says: &["must be enabled for 64-bit"],
        files: "
            memory64/address64 memory64/align64 memory64/binary-leb128 memory64/endianness64
            memory64/float_memory64 memory64/load64 memory64/memory64 memory64/memory_grow64
            memory64/memory_redundancy64 memory64/memory_trap64
        ",
    },
    DisabledProposal {
        what: "custom page sizes",
        says: &["custom page sizes", "integer representation too long"],
        files: "
            custom-page-sizes/custom-page-sizes-invalid custom-page-sizes/custom-page-sizes
            custom-page-sizes/memory_max custom-page-sizes/memory_max_i64
        ",
    },
    DisabledProposal {
        what: "custom descriptors",
        says: &["custom-descriptors proposal", "custom descriptors required"],
        files: "
            custom-descriptors/exact-func-import custom-descriptors/exact
        ",
    },
    DisabledProposal {
        what: "threads",
        says: &["threads must be enabled", "threads support"],
        files: "
            threads/atomic threads/exports threads/imports threads/memory
        ",
    },
    DisabledProposal {
        what: "relaxed SIMD",
        says: &["relaxed SIMD support"],
        files: "
            relaxed-simd/i16x8_relaxed_q15mulr_s relaxed-simd/i32x4_relaxed_trunc
            relaxed-simd/i8x16_relaxed_swizzle relaxed-simd/relaxed_dot_product
            relaxed-simd/relaxed_laneselect relaxed-simd/relaxed_madd_nmadd
            relaxed-simd/relaxed_min_max
        ",
    },
    DisabledProposal {
        what: "wide arithmetic",
        says: &["wide arithmetic support"],
        files: "
            wide-arithmetic/wide-arithmetic
        ",
    },
];

/// Directives of a feature that the profile has, but with another result than the script expects.
pub(super) struct Difference {
    pub why: &'static str,
    pub file: &'static str,
    /// The lines of the directives.
    pub lines: &'static [usize],
}

/// All differences.
pub(super) const DIFFERENCES: [Difference; 7] = [
    Difference {
        why: "a bound of the profile: a table has at most 131,072 elements",
        file: "wasm-latest/table",
        lines: &[9],
    },
    Difference {
        why: "an older edition: bulk memory moved the check of segments from linking to their use, \
            one after another",
        file: "mutable-global/linking",
        lines: &[206, 227, 236, 238, 248, 298, 334, 342, 344, 354],
    },
    Difference {
        why: "an older edition: a later one allows these operands in code that is never reached",
        file: "reference-types/unreached-invalid",
        lines: &[539],
    },
    Difference {
        why: "an older edition: reference types allow several tables",
        file: "threads/imports",
        lines: &[309, 313, 317],
    },
    Difference {
        why: "stricter than the script needs: `neg` flips the sign of the canonical NaN",
        file: "simd/simd_f64x2_arith",
        lines: &[5297],
    },
    Difference {
        why: "it expects what a refused module would have written",
        file: "multi-memory/linking0",
        lines: &[42],
    },
    Difference {
        why: "it expects what a refused module would have written",
        file: "multi-memory/load1",
        lines: &[25, 26, 27, 28, 29],
    },
];
