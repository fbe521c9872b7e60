//! The values of one function, which of them take their bits from which, and where they need a fix.
//!
//! A value is *exact* if it has the bits that it would have under eager canonicalisation.
//! specs/protocol/floats.md §3 has the rules, and why they are sound.

use crate::fix::{CANONICAL_32, CANONICAL_64, Fix, Site, Width};
use std::mem;
use std::ops::BitOr;

/// The kinds of NaN that a value may hold, as a set.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Nans(u8);

impl Nans {
    /// No NaN, or only the canonical one.
    pub const NONE: Self = Self(0);
    /// Any bits, but exact ones.
    const ANY: Self = Self(Self::chosen(Width::F32).0 | Self::chosen(Width::F64).0);

    /// A NaN whose bits come from the processor. The program must not see them.
    pub const fn raw(width: Width) -> Self {
        Self(0b0001 << width as u8)
    }

    /// A NaN whose bits the program has chosen. A fix would destroy them.
    pub const fn chosen(width: Width) -> Self {
        Self(0b0100 << width as u8)
    }

    /// Numbers of this width. As lanes of the other width, their bits may spell any NaN.
    pub fn numbers(width: Width) -> Self {
        Self::chosen(other(width))
    }

    /// The NaNs in a constant. A scalar is the first lane.
    pub fn of_constant(bits: u128) -> Self {
        let mut nans = Self::NONE;
        for lane in [0, 32, 64, 96].map(|shift| (bits >> shift) as u32) {
            if f32::from_bits(lane).is_nan() && lane != CANONICAL_32 {
                nans = nans | Self::chosen(Width::F32);
            }
        }
        for lane in [0, 64].map(|shift| (bits >> shift) as u64) {
            if f64::from_bits(lane).is_nan() && lane != CANONICAL_64 {
                nans = nans | Self::chosen(Width::F64);
            }
        }
        nans
    }

    fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    /// The width of the fix that makes such a value exact, if there is one.
    fn fixable(self) -> Option<Width> {
        [Width::F32, Width::F64].into_iter().find(|&width| {
            self.intersects(Self::raw(width)) && !self.intersects(Self::chosen(width))
        })
    }
}

impl BitOr for Nans {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

fn other(width: Width) -> Width {
    match width {
        Width::F32 => Width::F64,
        Width::F64 => Width::F32,
    }
}

/// A node of the [`Graph`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Value(usize);

impl Value {
    /// Adds nothing to a merge: the zero in a new local, or a local in code that is never reached.
    pub const NOTHING: Self = Self(0);
    /// Every exact value of which nothing is known: a parameter, a load, the result of a call.
    pub const UNKNOWN: Self = Self(1);
}

struct Node {
    nans: Nans,
    /// The kinds of NaN whose bits some instruction would see in this value.
    visible: Nans,
    site: Option<Site>,
}

/// The data flow of one function.
pub(crate) struct Graph {
    nodes: Vec<Node>,
    /// Pairs of a source and a value that may take bits from it.
    edges: Vec<(Value, Value)>,
}

impl Graph {
    pub fn new() -> Self {
        let mut graph = Self {
            nodes: Vec::new(),
            edges: Vec::new(),
        };
        // `Value::NOTHING` and `Value::UNKNOWN`.
        graph.add(Nans::NONE, &[], None);
        graph.add(Nans::ANY, &[], None);
        graph
    }

    /// Adds a value that may hold `nans` and the NaNs of its sources. Sites must be added in the
    /// order of their offsets.
    pub fn add(&mut self, nans: Nans, sources: &[Value], site: Option<Site>) -> Value {
        let value = Value(self.nodes.len());
        self.nodes.push(Node {
            nans,
            visible: Nans::NONE,
            site,
        });
        for &source in sources {
            self.connect(source, value);
        }
        value
    }

    /// Gives a value one more source.
    pub fn connect(&mut self, source: Value, value: Value) {
        if source != value && source != Value::NOTHING {
            self.edges.push((source, value));
        }
    }

    /// A value that is one of the two.
    pub fn merge(&mut self, a: Value, b: Value) -> Value {
        match (a, b) {
            (Value::NOTHING, only) | (only, Value::NOTHING) => only,
            _ if a == b => a,
            _ => self.add(Nans::NONE, &[a, b], None),
        }
    }

    /// Notes that an instruction sees all bits of these values.
    pub fn observe(&mut self, values: &[Value]) {
        for value in values {
            self.nodes[value.0].visible = Nans::raw(Width::F32) | Nans::raw(Width::F64);
        }
    }

    /// Notes that an instruction takes values as floats of this width. It cannot tell their NaNs
    /// apart, but a NaN of the other width is part of a number to it.
    pub fn read(&mut self, values: &[Value], width: Width) {
        for value in values {
            let node = &mut self.nodes[value.0];
            node.visible = node.visible | Nans::raw(other(width));
        }
    }

    /// The fixes that hide all raw NaNs, in the order of their offsets. Each is as late as can be.
    pub fn fixes(mut self) -> Vec<Fix> {
        self.spread_nans();
        let shows_raw = |value: &Value| {
            let node = &self.nodes[value.0];
            node.nans.intersects(node.visible)
        };
        let mut pending: Vec<_> = (0..self.nodes.len()).map(Value).filter(shows_raw).collect();
        let sources = Neighbours::new(self.edges.iter().map(|&(source, value)| (value, source)));
        let mut must_be_exact = vec![false; self.nodes.len()];
        while let Some(value) = pending.pop() {
            let is_new = !mem::replace(&mut must_be_exact[value.0], true);
            // A value is also exact if all its sources are. This ends at the arithmetic that made
            // a raw NaN, at the latest, because its result can always be fixed.
            if is_new && self.nodes[value.0].fix().is_none() {
                pending.extend(sources.of(value));
            }
        }
        let nodes = self.nodes.iter().zip(must_be_exact);
        nodes
            .filter_map(|(node, is_needed)| node.fix().filter(|_| is_needed))
            .collect()
    }

    /// Adds to each value the NaNs of its sources. A set can grow only four times.
    fn spread_nans(&mut self) {
        let users = Neighbours::new(self.edges.iter().copied());
        let mut pending: Vec<_> = (0..self.nodes.len()).rev().map(Value).collect();
        while let Some(source) = pending.pop() {
            for user in users.of(source) {
                let nans = self.nodes[user.0].nans | self.nodes[source.0].nans;
                if mem::replace(&mut self.nodes[user.0].nans, nans) != nans {
                    pending.push(user);
                }
            }
        }
    }
}

impl Node {
    fn fix(&self) -> Option<Fix> {
        Some(Fix {
            site: self.site?,
            width: self.nans.fixable()?,
        })
    }
}

/// Edges, sorted by where they start.
struct Neighbours(Vec<(Value, Value)>);

impl Neighbours {
    fn new(edges: impl Iterator<Item = (Value, Value)>) -> Self {
        let mut edges: Vec<_> = edges.collect();
        edges.sort_unstable();
        Self(edges)
    }

    fn of(&self, value: Value) -> impl Iterator<Item = Value> {
        let first = self.0.partition_point(|&(from, _)| from < value);
        self.0[first..]
            .iter()
            .map_while(move |&(from, to)| (from == value).then_some(to))
    }
}
