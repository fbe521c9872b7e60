// SPDX-License-Identifier: MIT OR Apache-2.0
pragma solidity 0.8.39;

import {Token} from "./Token.sol";

/// The token of devnets and testnets. It has no value: its whole supply lies in a faucet.
contract TestToken is Token {
    uint256 public constant DRIP = 1000 ether;

    mapping(address account => uint256) public nextDripAt;

    error AlreadyDrawnToday();

    constructor() Token("pocketmesh (testnet)", "tMESH", address(this)) {}

    /// Gives the caller `DRIP`, once a day.
    function faucet() external {
        require(block.timestamp >= nextDripAt[msg.sender], AlreadyDrawnToday());
        nextDripAt[msg.sender] = block.timestamp + 1 days;
        _transfer(address(this), msg.sender, DRIP);
    }
}
