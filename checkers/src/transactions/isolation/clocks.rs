//! Persistent vector clocks with structural sharing.
//!
//! A clock maps each chain to the last position seen. It is a tree of blocks: a leaf has the entries for
//! [`WIDTH`] chains, and an inner node has [`WIDTH`] children. Shared blocks are copied on write
//! (Driscoll et al., "Making data structures persistent", 1989). Copying a clock is free, updating an
//! entry costs one block per level, and the cost of a join is proportional to the difference. With at
//! most [`WIDTH`] chains, a clock is a single block.

use super::super::history::NONE;

/// The number of entries in a block.
pub(super) const WIDTH: usize = 32;

/// The number of bits of a chain number that select an entry in a block.
const BITS: u32 = WIDTH.trailing_zeros();

type Block = [u32; WIDTH];

/// A clock's root block and the number of levels below it. Block 0 is empty and is not
/// reference-counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct VectorClock {
    root: u32,
    height: u32,
}

impl VectorClock {
    pub const EMPTY: VectorClock = VectorClock { root: 0, height: 0 };
}

/// The storage for the blocks of all clocks.
pub(super) struct ClockArena {
    blocks: Vec<Block>,
    /// The reference count of each block. `masks` has a bit for each of the block's nonzero entries.
    ref_counts: Vec<u32>,
    masks: Vec<u32>,
    free: Vec<u32>,
    /// The total number of blocks visited.
    pub steps: u64,
}

impl ClockArena {
    pub fn new() -> Self {
        ClockArena {
            blocks: vec![[0; WIDTH]],
            ref_counts: vec![1],
            masks: vec![0],
            free: Vec::new(),
            steps: 0,
        }
    }

    /// Returns the memory in use.
    pub fn bytes(&self) -> usize {
        self.blocks.len() * (size_of::<Block>() + 12)
    }

    /// Returns the clock's entry for `chain`, or 0 if it has none.
    #[inline]
    pub fn position(&self, clock: VectorClock, chain: u32) -> u32 {
        let mut block = &self.blocks[clock.root as usize];
        if chain >> BITS == 0 && clock.height == 0 {
            return block[chain as usize];
        }
        if u64::from(chain) >> (BITS * (clock.height + 1)) != 0 {
            return 0;
        }
        for level in (1..=clock.height).rev() {
            block = &self.blocks[block[slot(chain, level)] as usize];
        }
        block[slot(chain, 0)]
    }

    /// Releases one reference to the clock.
    #[inline]
    pub fn drop(&mut self, clock: VectorClock) {
        self.release(clock.root, clock.height);
    }

    /// Consumes `clock` and returns it with the entry for `chain` raised to at least `position`.
    pub fn with(&mut self, mut clock: VectorClock, chain: u32, position: u32) -> VectorClock {
        while u64::from(chain) >> (BITS * (clock.height + 1)) != 0 {
            if clock.root != 0 {
                let above = self.allocate([0; WIDTH], 0);
                self.set(above, 0, clock.root);
                clock.root = above;
            }
            clock.height += 1;
        }
        clock.root = self.put(clock.root, clock.height, chain, position);
        clock
    }

    /// Returns the pointwise maximum of two clocks. Consumes `clock` but not `other`.
    pub fn join(&mut self, mut clock: VectorClock, other: VectorClock) -> VectorClock {
        while clock.height < other.height {
            if clock.root != 0 {
                let above = self.allocate([0; WIDTH], 0);
                self.set(above, 0, clock.root);
                clock.root = above;
            }
            clock.height += 1;
        }
        clock.root = self.join_blocks(clock.root, clock.height, other.root, other.height);
        clock
    }

    /// Calls `each` with every entry of `clock` that exceeds the entry of `other`. Stops and returns
    /// false if `each` returns false.
    pub fn ahead(
        &self,
        clock: VectorClock,
        other: VectorClock,
        each: &mut impl FnMut(u32, u32) -> bool,
    ) -> bool {
        let mut other = other;
        while other.height > clock.height {
            other = VectorClock { root: self.blocks[other.root as usize][0], height: other.height - 1 };
        }
        self.ahead_of(clock.root, clock.height, other.root, other.height, 0, each)
    }

    fn ahead_of(
        &self,
        one: u32,
        height: u32,
        other: u32,
        other_height: u32,
        first: u32,
        each: &mut impl FnMut(u32, u32) -> bool,
    ) -> bool {
        if one == 0 || one == other && height == other_height {
            return true;
        }
        let (a, b) = (&self.blocks[one as usize], &self.blocks[other as usize]);
        let mut left = self.masks[one as usize];
        while left != 0 {
            let at = left.trailing_zeros() as usize;
            left &= left - 1;
            let chain = first + ((at as u32) << (BITS * height));
            let more = if height == 0 {
                a[at] <= b[at] || each(chain, a[at])
            } else if height == other_height {
                self.ahead_of(a[at], height - 1, b[at], height - 1, chain, each)
            } else {
                // The other tree is shallower, so it covers only the first child.
                let (child, child_height) = if at == 0 { (other, other_height) } else { (0, height - 1) };
                self.ahead_of(a[at], height - 1, child, child_height, chain, each)
            };
            if !more {
                return false;
            }
        }
        true
    }

    fn put(&mut self, block: u32, height: u32, chain: u32, position: u32) -> u32 {
        let block = self.make_unique(block, height);
        let at = slot(chain, height);
        if height == 0 {
            let entry = self.blocks[block as usize][at].max(position);
            self.set(block, at, entry);
        } else {
            let child = std::mem::take(&mut self.blocks[block as usize][at]);
            let child = self.put(child, height - 1, chain, position);
            self.set(block, at, child);
        }
        block
    }

    fn join_blocks(&mut self, one: u32, height: u32, other: u32, other_height: u32) -> u32 {
        if other == 0 || one == other && height == other_height {
            return one;
        }
        self.steps += 1;
        if height > other_height {
            let one = self.make_unique(one, height);
            let child = std::mem::take(&mut self.blocks[one as usize][0]);
            let child = self.join_blocks(child, height - 1, other, other_height);
            self.set(one, 0, child);
            return one;
        }
        if one == 0 {
            self.retain(other);
            return other;
        }
        if height == 0 { self.join_leaves(one, other) } else { self.join_nodes(one, height, other) }
    }

    fn join_leaves(&mut self, one: u32, other: u32) -> u32 {
        let (a, b) = (&self.blocks[one as usize], &self.blocks[other as usize]);
        let (mut more, mut less) = (false, false);
        for at in 0..WIDTH {
            more |= a[at] > b[at];
            less |= a[at] < b[at];
        }
        // If the leaves are equal, keep the one with the lower index, so that all clocks converge on it.
        if !less && (more || one < other) {
            return one;
        }
        if !more {
            self.retain(other);
            self.release(one, 0);
            return other;
        }
        let one = self.make_unique(one, 0);
        let rhs = self.blocks[other as usize];
        for (lhs, rhs) in self.blocks[one as usize].iter_mut().zip(rhs) {
            *lhs = (*lhs).max(rhs);
        }
        self.masks[one as usize] |= self.masks[other as usize];
        one
    }

    fn join_nodes(&mut self, mut one: u32, height: u32, other: u32) -> u32 {
        let (a, b) = (&self.blocks[one as usize], &self.blocks[other as usize]);
        let mut left = self.masks[other as usize] & differing(a, b);
        while left != 0 {
            let at = left.trailing_zeros() as usize;
            left &= left - 1;
            let (lhs, rhs) = (self.blocks[one as usize][at], self.blocks[other as usize][at]);
            if self.ref_counts[one as usize] == 1 {
                self.blocks[one as usize][at] = 0;
                let joined = self.join_blocks(lhs, height - 1, rhs, height - 1);
                self.set(one, at, joined);
                continue;
            }
            self.retain(lhs);
            let joined = self.join_blocks(lhs, height - 1, rhs, height - 1);
            if joined != lhs {
                one = self.make_unique(one, height);
                self.set(one, at, joined);
            }
            // Release either the replaced child or the extra reference taken above.
            self.release(lhs, height - 1);
        }
        if self.blocks[one as usize] == self.blocks[other as usize] {
            self.retain(other);
            self.release(one, height);
            return other;
        }
        one
    }

    /// Sets an entry of an unshared block to a nonzero value.
    fn set(&mut self, block: u32, at: usize, entry: u32) {
        self.blocks[block as usize][at] = entry;
        self.masks[block as usize] |= 1 << at;
    }

    fn allocate(&mut self, block: Block, mask: u32) -> u32 {
        self.steps += 1;
        match self.free.pop() {
            Some(at) => {
                self.blocks[at as usize] = block;
                self.ref_counts[at as usize] = 1;
                self.masks[at as usize] = mask;
                at
            }
            None => {
                self.blocks.push(block);
                self.ref_counts.push(1);
                self.masks.push(mask);
                self.blocks.len() as u32 - 1
            }
        }
    }

    /// Returns the block if it is unshared, or else a copy.
    fn make_unique(&mut self, block: u32, height: u32) -> u32 {
        if block != 0 && self.ref_counts[block as usize] == 1 {
            return block;
        }
        let (copy, mut left) = (self.blocks[block as usize], self.masks[block as usize]);
        let made = self.allocate(copy, left);
        if block != 0 {
            while height > 0 && left != 0 {
                self.ref_counts[copy[left.trailing_zeros() as usize] as usize] += 1;
                left &= left - 1;
            }
            self.ref_counts[block as usize] -= 1;
        }
        made
    }

    fn retain(&mut self, block: u32) {
        if block != 0 {
            self.ref_counts[block as usize] += 1;
        }
    }

    fn release(&mut self, block: u32, height: u32) {
        if block == 0 {
            return;
        }
        let ref_counts = &mut self.ref_counts[block as usize];
        *ref_counts -= 1;
        if *ref_counts > 0 {
            return;
        }
        self.free.push(block);
        let mut left = self.masks[block as usize];
        while height > 0 && left != 0 {
            let child = self.blocks[block as usize][left.trailing_zeros() as usize];
            left &= left - 1;
            self.release(child, height - 1);
        }
    }
}

/// Returns a bit mask of the entries in which two blocks differ.
fn differing(a: &Block, b: &Block) -> u32 {
    let mut bits = 0;
    for at in 0..WIDTH {
        bits |= u32::from(a[at] != b[at]) << at;
    }
    bits
}

fn slot(chain: u32, level: u32) -> usize {
    (chain >> (BITS * level)) as usize % WIDTH
}

/// A node's clock and its own position in a chain.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamp {
    /// The node's causal past.
    pub seen: VectorClock,
    /// The node's chain, or [`NONE`] if no later node needs to know whether it has seen this one.
    pub chain: u32,
    pub position: u32,
}

impl Stamp {
    pub const NOTHING: Stamp = Stamp { seen: VectorClock::EMPTY, chain: NONE, position: 0 };

    /// Returns whether the given position is this node or in its causal past.
    pub fn knows(&self, clocks: &ClockArena, chain: u32, position: u32) -> bool {
        self.chain == chain && self.position >= position || clocks.position(self.seen, chain) >= position
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// Applies random operations to a few clocks and to plain maps, and compares them.
    #[test]
    fn clocks_behave_like_maps_and_leak_no_blocks() {
        let mut state = 7u64;
        let mut below = |n: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % n
        };
        let mut clocks = ClockArena::new();
        let mut all: Vec<(VectorClock, BTreeMap<u32, u32>)> = vec![(VectorClock::EMPTY, BTreeMap::new()); 8];
        for round in 0..20_000 {
            let (at, other) = (below(8) as usize, below(8) as usize);
            // Chain numbers grow over time, so that clocks of different heights are joined.
            let range = [20, 40, 2_000, 100_000][round / 5_000];
            match below(4) {
                0 | 1 => {
                    let (chain, position) = (below(range) as u32, 1 + below(50) as u32);
                    all[at].0 = clocks.with(all[at].0, chain, position);
                    let entry = all[at].1.entry(chain).or_insert(0);
                    *entry = position.max(*entry);
                }
                2 => {
                    let (rhs, map) = all[other].clone();
                    all[at].0 = clocks.join(all[at].0, rhs);
                    for (chain, position) in map {
                        let entry = all[at].1.entry(chain).or_insert(0);
                        *entry = position.max(*entry);
                    }
                }
                _ => {
                    let copy = (clocks.join(VectorClock::EMPTY, all[other].0), all[other].1.clone());
                    clocks.drop(all[at].0);
                    all[at] = copy;
                    if below(6) == 0 {
                        clocks.drop(all[at].0);
                        all[at] = (VectorClock::EMPTY, BTreeMap::new());
                    }
                }
            }
            let (clock, map) = &all[at];
            for _ in 0..4 {
                let chain = below(range) as u32;
                assert_eq!(clocks.position(*clock, chain), map.get(&chain).copied().unwrap_or(0));
            }
            let (rhs, rhs_map) = &all[other];
            let mut reported = BTreeMap::new();
            clocks.ahead(*clock, *rhs, &mut |chain, position| {
                reported.insert(chain, position);
                true
            });
            let expected: BTreeMap<u32, u32> = map
                .iter()
                .filter(|(chain, position)| rhs_map.get(chain).is_none_or(|rhs| rhs < position))
                .map(|(chain, position)| (*chain, *position))
                .collect();
            assert_eq!(reported, expected, "round {round}");
        }
        for (clock, _) in all {
            clocks.drop(clock);
        }
        assert_eq!(clocks.free.len() + 1, clocks.blocks.len());
    }
}
