;; The program of the self-test. `self_test.wasm` is its binary form, and `self_test.rs` has its digest.
;; It uses what an engine or a processor might treat in its own way, and prints the results.
(module
  (import "wasi_snapshot_preview1" "clock_time_get" (func $time (param i32 i64 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (table 1 funcref)
  (elem (i32.const 0) $mix)
  ;; An engine without an image of the memory charges fuel for copying these.
  ;; The buffer to print: 88 bytes at 64.
  (data (i32.const 0) "\40\00\00\00\58\00\00\00")
  ;; Operands that no compiler can fold: -3, and a subnormal number.
  (data (i32.const 32) "\00\00\00\00\00\00\08\c0" "\07\00\00\00\00\00\00\00")

  (func $mix (param $x i64) (result i64)
    (i64.rem_u (i64.mul (local.get $x) (i64.const 48271)) (i64.const 2147483647)))

  (func (export "_start") (local $i i32) (local $x i64)
    ;; Processors differ in the bits of a NaN, and may flush subnormal numbers to zero.
    (f64.store (i32.const 64) (f64.sqrt (f64.load (i32.const 32))))
    (f64.store (i32.const 72) (f64.div (f64.load (i32.const 40)) (f64.load (i32.const 32))))
    (v128.store (i32.const 80) (f32x4.sqrt (v128.load (i32.const 32))))
    (v128.store (i32.const 96) (f64x2.min (v128.load (i32.const 32)) (v128.load (i32.const 64))))
    (v128.store (i32.const 112) (i32x4.trunc_sat_f32x4_u (v128.load (i32.const 64))))
    ;; Instructions with costs of their own.
    (local.set $x (i64.const 1))
    (loop $more
      (local.set $x (call_indirect (param i64) (result i64) (local.get $x) (i32.const 0)))
      (br_if $more
        (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 1))) (i32.const 100))))
    (i64.store (i32.const 128) (local.get $x))
    (memory.fill (i32.const 136) (memory.grow (i32.const 1)) (i32.const 8))
    (drop (call $time (i32.const 1) (i64.const 0) (i32.const 144)))
    (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))
