//! The kernels that programs of the profile `det-3` import. specs/protocol/kernels.md §1.
//!
//! A call checks all of its arguments, then charges for its shape, and only then computes.

use super::Host;
use super::errno::Errno;
use super::guest::{CallError, CallResult, Guest, call};
use super::tree::Content;
use crate::SharedBytes;
use crate::run::{Termination, TimeLimit};
use bytemuck::{Pod, cast_slice, cast_slice_mut};
use pocketmesh_kernels::{
    Activation, Attention, Crew, Float, Form, Format, Interrupted, Matmul, Processor, Product,
};
use std::ops::Range;
use std::sync::Arc;
use wasmtime::{Caller, Linker};

/// The module from which programs import them.
pub(crate) const KERNELS: &str = "pocketmesh_kernels";
/// In place of a descriptor: the weights are in the program's memory.
const IN_MEMORY: u32 = u32::MAX;

/// What kernels run on. None of it changes an outcome.
#[derive(Clone, Default)]
pub(crate) struct Means {
    pub(crate) form: Form,
    pub(crate) crew: Option<Arc<Crew>>,
}

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    linker.func_wrap(
        KERNELS,
        "product",
        |caller: Caller<'_, Host>,
         fd: u32,
         at: u64,
         format: u32,
         rows: u32,
         columns: u32,
         vectors: u32,
         activation: u32,
         inputs: u32,
         bias: u32,
         outputs: u32| {
            call(caller, |guest| {
                let shape = Product {
                    format: Format::from_id(format).ok_or(Errno::Inval)?,
                    rows: rows as usize,
                    columns: columns as usize,
                    vectors: vectors as usize,
                    activation: *Activation::ALL
                        .get(activation as usize)
                        .ok_or(Errno::Inval)?,
                };
                product(guest, shape, fd, at, [inputs, bias, outputs])
            })
        },
    )?;
    linker.func_wrap(
        KERNELS,
        "attention",
        |caller: Caller<'_, Host>,
         queries: u32,
         keys: u32,
         heads: u32,
         key_heads: u32,
         head: u32,
         window: u32,
         scale: f32,
         q: u32,
         k: u32,
         v: u32,
         bias: u32,
         outputs: u32| {
            let shape = Attention {
                queries: queries as usize,
                keys: keys as usize,
                heads: heads as usize,
                key_heads: key_heads as usize,
                head: head as usize,
                window: window as usize,
                scale,
            };
            call(caller, |guest| {
                attention(guest, shape, [q, k, v, bias, outputs])
            })
        },
    )?;
    link_matmul::<f32>(linker, "matmul_f32")?;
    link_matmul::<f64>(linker, "matmul_f64")
}

fn product(
    guest: &mut Guest<'_>,
    shape: Product,
    fd: u32,
    at: u64,
    [inputs, bias, outputs]: [u32; 3],
) -> CallResult {
    let [weights_len, inputs_len, bias_len, outputs_len] = shape.lens().ok_or(Errno::Inval)?;
    let (file, weights) = match fd {
        IN_MEMORY => (
            None,
            array::<u8>(guest, at.try_into().map_err(|_| Errno::Fault)?, weights_len)?,
        ),
        _ => (Some(part_of_file(guest.host(), fd, at, weights_len)?), 0..0),
    };
    let read = [
        weights,
        array::<f32>(guest, inputs, inputs_len)?,
        optional(guest, bias, bias_len)?,
    ];
    let outputs = array::<f32>(guest, outputs, outputs_len)?;
    run(
        guest,
        shape.fuel(),
        read,
        outputs,
        |on, [weights, inputs, bias], outputs| {
            shape.run(
                on,
                file.as_deref().unwrap_or(weights),
                cast_slice(inputs),
                cast_slice(bias),
                outputs,
            )
        },
    )
}

fn attention(
    guest: &mut Guest<'_>,
    shape: Attention,
    [queries, keys, values, bias, outputs]: [u32; 5],
) -> CallResult {
    let [queries_len, keys_len, bias_len] = shape.lens().ok_or(Errno::Inval)?;
    let read = [
        array::<f32>(guest, queries, queries_len)?,
        array::<f32>(guest, keys, keys_len)?,
        array::<f32>(guest, values, keys_len)?,
        optional(guest, bias, bias_len)?,
    ];
    let outputs = array::<f32>(guest, outputs, queries_len)?;
    run(guest, shape.fuel(), read, outputs, |on, inputs, outputs| {
        shape.run(on, inputs.map(cast_slice), outputs)
    })
}

fn link_matmul<T: Float>(linker: &mut Linker<Host>, name: &str) -> wasmtime::Result<()> {
    linker.func_wrap(
        KERNELS,
        name,
        |caller: Caller<'_, Host>,
         rows: u32,
         inner: u32,
         columns: u32,
         a: u32,
         a_row: u32,
         a_column: u32,
         b: u32,
         b_row: u32,
         b_column: u32,
         outputs: u32| {
            let shape = Matmul {
                rows: rows as usize,
                inner: inner as usize,
                columns: columns as usize,
                left: [a_row, a_column],
                right: [b_row, b_column],
            };
            call(caller, |guest| matmul::<T>(guest, shape, [a, b, outputs]))
        },
    )?;
    Ok(())
}

fn matmul<T: Float>(guest: &mut Guest<'_>, shape: Matmul, [a, b, outputs]: [u32; 3]) -> CallResult {
    let [a_len, b_len, outputs_len] = shape.lens().ok_or(Errno::Inval)?;
    let read = [array::<T>(guest, a, a_len)?, array::<T>(guest, b, b_len)?];
    let outputs = array::<T>(guest, outputs, outputs_len)?;
    run(
        guest,
        shape.fuel::<T>(),
        read,
        outputs,
        |on, inputs, outputs| T::matmul(&shape, on, inputs.map(cast_slice), outputs),
    )
}

/// The bytes of `len` aligned elements in the program's memory.
fn array<T>(guest: &mut Guest<'_>, at: u32, len: u64) -> CallResult<Range<usize>> {
    let size = size_of::<T>() as u32;
    if !at.is_multiple_of(size) {
        return Err(Errno::Inval.into());
    }
    let bytes = u32::try_from(len)
        .ok()
        .and_then(|len| len.checked_mul(size));
    guest.range(at, bytes.ok_or(Errno::Fault)?)
}

/// Floats that the address 0 leaves out.
fn optional(guest: &mut Guest<'_>, at: u32, len: u64) -> CallResult<Range<usize>> {
    array::<f32>(guest, at, if at == 0 { 0 } else { len })
}

fn part_of_file(host: &mut Host, fd: u32, at: u64, len: u64) -> Result<SharedBytes, Errno> {
    let file = *host.descriptors.file(fd, Errno::Badf, Errno::Badf)?;
    let (Content::Input(bytes) | Content::Placed(bytes) | Content::Stdin(bytes), true) =
        (host.files.nodes().content(file.ino)?, file.reads)
    else {
        return Err(Errno::Badf);
    };
    if at.saturating_add(len) > bytes.len() as u64 {
        return Err(Errno::Fault);
    }
    Ok(bytes.slice(at as usize, len as usize))
}

/// Lends a kernel the parts of the memory that it reads, and the part that it writes.
fn run<T: Pod, const N: usize>(
    guest: &mut Guest<'_>,
    fuel: u64,
    read: [Range<usize>; N],
    written: Range<usize>,
    kernel: impl FnOnce(&Processor, [&[u8]; N], &mut [T]) -> Result<(), Interrupted>,
) -> CallResult {
    // The result would depend on the order in which threads work.
    if read
        .iter()
        .any(|part| part.start < written.end && written.start < part.end)
    {
        return Err(Errno::Inval.into());
    }
    guest.charge(fuel)?;
    let (memory, host) = guest.split()?;
    let (rest, after) = memory.split_at_mut(written.end);
    let (before, outputs) = rest.split_at_mut(written.start);
    let inputs = read.map(|part| match part.start.checked_sub(written.end) {
        Some(start) => &after[start..][..part.len()],
        None => &before[part],
    });
    let end = || host.time_limit.as_ref().and_then(TimeLimit::end);
    let means = host.kernels.as_ref().ok_or(Errno::Nosys)?;
    let on = Processor {
        form: means.form,
        crew: means.crew.as_deref(),
        is_interrupted: &|| end().is_some(),
    };
    kernel(&on, inputs, cast_slice_mut(outputs))
        .map_err(|Interrupted| CallError::Terminate(end().unwrap_or(Termination::Stopped).into()))
}
