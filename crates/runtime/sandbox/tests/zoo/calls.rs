//! Floods of host calls. Time spent in the host must cost fuel too.

use crate::animal::Animal;
use crate::text::{command, forever, module};
use crate::wasi::wasi_call;

pub fn animals() -> Vec<Animal> {
    [cheap(), large(), lists(), wrong()].concat().concat()
}

fn storm(name: &str, call: &str) -> [Animal; 2] {
    let text = forever(&format!("(drop {})", wasi_call(call)));
    Animal::endless(&format!("calls/{name}"), text)
}

/// Calls that do almost nothing.
fn cheap() -> Vec<[Animal; 2]> {
    vec![
        storm("sched_yield", "sched_yield"),
        storm("clock_time_get", "clock_time_get 0 0 0"),
        storm("random_get of nothing", "random_get 0 0"),
        storm("fd_write of no buffers", "fd_write 1 0 0 0"),
        storm("fd_read at the end", "fd_read 0 8 1 0"),
        storm("fd_fdstat_get", "fd_fdstat_get 1 0"),
        storm("fd_prestat_get", "fd_prestat_get 3 0"),
        storm("args_sizes_get", "args_sizes_get 0 8"),
        storm("environ_get", "environ_get 0 8"),
        Animal::endless(
            "calls/sched_yield from the start function",
            module(
                r#"(func $first (loop $more (drop (call $sched_yield )) (br $more))) (start $first)
                   (func (export "_start"))"#,
            ),
        ),
    ]
}

/// Calls that move as much data as possible.
fn large() -> Vec<[Animal; 2]> {
    let all = |name: &str, call: &str| {
        let call = wasi_call(call);
        let text = module(&format!(
            r#"
            (memory (export "memory") 1024)
            (func (export "_start") (loop $more (drop {call}) (br $more)))"#
        ));
        Animal::endless(&format!("calls/{name}"), text)
            .map(|animal| animal.with(|limits| limits.memory = 64 << 20))
    };
    vec![
        all("random_get of 64 MiB", "random_get 0 0x4000000"),
        storm("random_get of a page", "random_get 0 65536"),
        storm("args_get of 8 KiB", "args_get 0 1024"),
    ]
}

/// Calls that visit the longest allowed lists.
fn lists() -> Vec<[Animal; 2]> {
    // 1,024 subscriptions to the monotonic clock, all for the latest possible time.
    let subscribe = "(loop $fill
            (i64.store (i32.add (i32.const 24) (local.get $i)) (i64.const -1))
            (i32.store (i32.add (i32.const 16) (local.get $i)) (i32.const 1))
            (br_if $fill (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 48)))
                (i32.const 49152))))";
    let poll = "(loop $more (drop (call $poll_oneoff (i32.const 0) (i32.const 0) (i32.const 1024) \
        (i32.const 65532))) (br $more))";
    vec![
        storm("fd_write of 1,024 empty buffers", "fd_write 1 0 1024 65532"),
        storm("fd_write of 2^32-1 empty buffers", "fd_write 1 0 -1 65532"),
        storm("fd_read into 1,024 empty buffers", "fd_read 0 0 1024 65532"),
        storm("poll_oneoff for nothing", "poll_oneoff 0 0 0 0"),
        storm("poll_oneoff of 1,024 clocks", "poll_oneoff 0 0 1024 65532"),
        storm("poll_oneoff of 2^32-1 clocks", "poll_oneoff 0 0 -1 65532"),
        Animal::endless(
            "calls/poll_oneoff until the end of time",
            command(&format!("{subscribe} {poll}")),
        ),
    ]
}

/// Calls that fail. A failing call must cost fuel, too.
fn wrong() -> Vec<[Animal; 2]> {
    vec![
        storm("fd_close of nothing", "fd_close -1"),
        storm("clock_res_get of no clock", "clock_res_get 99 0"),
        storm("random_get beyond memory", "random_get -1 -1"),
        storm("fd_write to a wild list", "fd_write 1 -8 1024 0"),
        // The long string begins within the 32-bit address space, and the next one would begin
        // beyond it.
        storm("args_get to the last addresses", "args_get 0 -100"),
        storm("args_get beyond memory", "args_get 0 0x7fffffff"),
        storm("fd_readdir", "fd_readdir 3 0 65536 0 0"),
        storm(
            "path_open of a long name",
            "path_open 3 0 0 60000 0 -1 -1 0 0",
        ),
        storm("path_symlink", "path_symlink 0 60000 3 0 60000"),
        storm("sock_accept", "sock_accept 0 0 0"),
        storm("proc_raise", "proc_raise 9"),
    ]
}
