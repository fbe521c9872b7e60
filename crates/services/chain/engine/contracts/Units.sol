// SPDX-License-Identifier: MIT OR Apache-2.0
pragma solidity 0.8.39;

// Fees, shares and principals count in units of 1e-9 tokens, so that several fit into one slot.
uint256 constant UNIT = 1 gwei;
// The whole, in basis points.
uint256 constant BPS = 10_000;
