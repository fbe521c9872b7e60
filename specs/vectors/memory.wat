;; What the programs of memory.txt share.
(import "wasi_snapshot_preview1" "args_sizes_get"
  (func $args_sizes_get (param i32 i32) (result i32)))
(import "wasi_snapshot_preview1" "clock_time_get"
  (func $clock_time_get (param i32 i64 i32) (result i32)))
(import "wasi_snapshot_preview1" "environ_sizes_get"
  (func $environ_sizes_get (param i32 i32) (result i32)))
(import "wasi_snapshot_preview1" "fd_pread"
  (func $fd_pread (param i32 i32 i32 i64 i32) (result i32)))
(import "wasi_snapshot_preview1" "fd_read"
  (func $fd_read (param i32 i32 i32 i32) (result i32)))
(import "wasi_snapshot_preview1" "fd_write"
  (func $fd_write (param i32 i32 i32 i32) (result i32)))
(import "wasi_snapshot_preview1" "path_open"
  (func $path_open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
(import "wasi_snapshot_preview1" "random_get"
  (func $random_get (param i32 i32) (result i32)))
(memory (export "memory") 2)
(data (i32.const 0) "\10\00\00\00\08")
(data (i32.const 48) "in/data")
(data (i32.const 0x10000) "\2a")

(func $grow (drop (memory.grow (i32.const 32))))

(func $read (param $to i32) (param $from i64) (param $len i32)
  (drop (call $path_open (i32.const 3) (i32.const 0) (i32.const 48) (i32.const 7) (i32.const 0)
    (i64.const 2) (i64.const 0) (i32.const 0) (i32.const 8)))
  (i32.store (i32.const 32) (local.get $to))
  (i32.store (i32.const 36) (local.get $len))
  (drop (call $fd_pread
    (i32.load (i32.const 8)) (i32.const 32) (i32.const 1) (local.get $from) (i32.const 8))))

(func $read_all (call $read (i32.const 0x20000) (i64.const 0) (i32.const 0x200000)))

(func $print (param i64)
  (i64.store (i32.const 16) (local.get 0))
  (drop (call $fd_write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8))))

(func (export "_start") (call $print (call $f)))
