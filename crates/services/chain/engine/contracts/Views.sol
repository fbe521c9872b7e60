// SPDX-License-Identifier: MIT OR Apache-2.0
pragma solidity 0.8.39;

/// Calls many views of one contract in a single `eth_call`. specs/protocol/chain.md §8.
///
/// It is never deployed. An endpoint only simulates its creation, and answers with what would be
/// its code: the encoded results. So it works with every vault, on every chain.
contract Views {
    constructor(address target, bytes[] memory calls) {
        for (uint256 i = 0; i < calls.length; i++) {
            (bool isAnswered, bytes memory answer) = target.staticcall(calls[i]);
            require(isAnswered);
            calls[i] = answer;
        }
        bytes memory answers = abi.encode(calls);
        assembly ("memory-safe") {
            return(add(answers, 32), mload(answers))
        }
    }
}
