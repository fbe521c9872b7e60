// SPDX-License-Identifier: MIT OR Apache-2.0
pragma solidity 0.8.39;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {ERC20Permit} from "@openzeppelin/contracts/token/ERC20/extensions/ERC20Permit.sol";
import {ERC3009} from "@openzeppelin/contracts/token/ERC20/extensions/draft-ERC3009.sol";

/// A BEP-20 token with a fixed supply. Nobody can mint, pause, tax or freeze it.
contract Token is ERC20, ERC20Permit, ERC3009 {
    /// All balances fit into 96 bits, and into 64 bits when counted in units of 1e-9 tokens.
    uint256 internal constant SUPPLY = 1e9 ether;

    constructor(string memory name_, string memory symbol_, address holder)
        ERC20(name_, symbol_)
        ERC20Permit(name_)
    {
        _mint(holder, SUPPLY);
    }

    /// BEP-20 asks for an owner. There is none.
    function getOwner() external pure returns (address) {
        return address(0);
    }
}
