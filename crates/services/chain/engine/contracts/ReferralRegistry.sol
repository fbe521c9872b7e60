// SPDX-License-Identifier: MIT OR Apache-2.0
pragma solidity 0.8.39;

import {ERC721} from "@openzeppelin/contracts/token/ERC721/ERC721.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import {FeeSplitter} from "./FeeSplitter.sol";

/// The invitation tree. A position may receive shares of the fees on work below it.
/// specs/protocol/chain.md §5.
///
/// Registering is free and pays nobody. A position never receives more than its own work has
/// earned, and nothing after 90 days without work.
contract ReferralRegistry is ERC721 {
    using SafeCast for uint256;

    /// One slot, so that each level of a distribution costs one read and one write.
    struct Position {
        /// Always lower than the position's own id, so the tree has no cycle. 0 for none.
        uint32 parent;
        /// The first day, counted from 1970, on which it is inactive.
        uint16 activeUntil;
        /// The first day on which `pending` can be distributed again.
        uint16 nextDistribution;
        /// The units that it may still receive: its own work, less its income.
        uint64 headroom;
        /// Its income in units that is not claimed.
        uint64 unclaimed;
        /// Units from the fees on its own work, for the positions above it.
        uint64 pending;
    }

    uint256 public constant LEVELS = 21;
    uint16 private constant ACTIVE_DAYS = 90;
    /// Otherwise anybody could distribute at a moment when a level cannot receive.
    uint16 private constant DISTRIBUTION_DAYS = 7;
    uint256 private constant MILLION = 1e6;
    /// The millionths of each level, in three bytes. Each is 0.8 of the one before.
    bytes private constant WEIGHTS =
        hex"031491_0276d1_01f8a7_0193b9_0142fa_010262_00ceb4"
        hex"00a55d_00844a_0069d5_0054aa_0043bb_00362f_002b59"
        hex"0022ad_001bbe_001631_0011c1_000e34_000b5d_000917";

    FeeSplitter public immutable splitter;

    /// Numbered from 1.
    mapping(uint32 id => Position) public positions;
    uint32 public count;
    /// The position under which the work of an address counts. It is always one of its own.
    mapping(address payee => uint32 id) public linked;
    /// Income in units of positions that an address no longer owns.
    mapping(address seller => uint64) public owed;

    event Registered(uint32 indexed id, uint32 indexed parent, address indexed owner);
    event Linked(address indexed payee, uint32 indexed id);
    event Credited(uint32 indexed id, uint64 units, uint16 day);
    event Claimed(address indexed owner, uint64 units);

    error NoSuchParent();
    error NotYourPosition();
    error NotAllowed();
    error DistributedThisWeek();

    constructor(FeeSplitter splitter_) ERC721("pocketmesh position", "POSITION") {
        splitter = splitter_;
    }

    function register(uint32 parent) external {
        require(parent <= count, NoSuchParent());
        uint32 id = ++count;
        positions[id].parent = parent;
        _mint(msg.sender, id);
        emit Registered(id, parent, msg.sender);
    }

    /// Lets the caller's work count under one of its positions, or under none with 0. Receiving a
    /// position never does this, or anybody could move a worker into their own tree.
    function link(uint32 id) external {
        require(id == 0 || _ownerOf(id) == msg.sender, NotYourPosition());
        linked[msg.sender] = id;
        emit Linked(msg.sender, id);
    }

    /// `payee` was paid `work` units. Returns whether it has a position, which then takes `share`.
    function accrue(address payee, uint64 share, uint64 work) external returns (bool) {
        require(msg.sender == address(splitter), NotAllowed());
        uint32 id = linked[payee];
        if (id == 0) return false;
        Position storage position = positions[id];
        // An overflow here would stop every payment to this payee.
        position.headroom = Math.min(uint256(position.headroom) + work, type(uint64).max).toUint64();
        position.activeUntil = _today() + ACTIVE_DAYS;
        position.pending += share;
        return true;
    }

    /// Credits what is pending at a position to the levels above it. Anybody may call this.
    function distribute(uint32 id) external {
        Position storage source = positions[id];
        uint16 today = _today();
        require(today >= source.nextDistribution, DistributedThisWeek());
        uint64 pending = source.pending;
        if (pending == 0) return;
        source.pending = 0;
        source.nextDistribution = today + DISTRIBUTION_DAYS;

        bytes memory weights = WEIGHTS;
        uint64 left = pending;
        uint32 above = source.parent;
        // Nothing overflows: the weights add up to a million, and the token's supply fits 64 bits
        // in units. Without checks between them, the writes to a position become one.
        unchecked {
            for (uint256 level = 0; level < LEVELS && above != 0; level++) {
                Position storage position = positions[above];
                uint32 parent = position.parent;
                uint64 share = uint64(pending * _weight(weights, level) / MILLION);
                uint64 units = share < position.headroom ? share : position.headroom;
                if (units > 0 && today < position.activeUntil) {
                    position.headroom -= units;
                    position.unclaimed += units;
                    left -= units;
                    emit Credited(above, units, today);
                }
                above = parent;
            }
        }
        if (left > 0) splitter.forfeitReferral(left);
    }

    /// Pays the income of one of the caller's positions, and that of all which it has given away.
    /// With 0, only the latter.
    function claim(uint32 id) external {
        require(id == 0 || _ownerOf(id) == msg.sender, NotYourPosition());
        uint64 units = positions[id].unclaimed + owed[msg.sender];
        positions[id].unclaimed = 0;
        owed[msg.sender] = 0;
        emit Claimed(msg.sender, units);
        splitter.payReferral(msg.sender, units);
    }

    /// A new owner gets the place in the tree, and neither the income nor the work of the old one.
    /// So buying a position pays nothing without work of one's own.
    function _update(address to, uint256 id, address auth) internal override returns (address) {
        address from = super._update(to, id, auth);
        if (from != address(0)) {
            Position storage position = positions[id.toUint32()];
            owed[from] += position.unclaimed;
            position.unclaimed = 0;
            position.headroom = 0;
            position.activeUntil = 0;
            if (linked[from] == id) linked[from] = 0;
        }
        return from;
    }

    function _weight(bytes memory weights, uint256 level) private pure returns (uint256) {
        unchecked {
            uint256 high = uint8(weights[3 * level]);
            uint256 middle = uint8(weights[3 * level + 1]);
            return (high << 16) | (middle << 8) | uint8(weights[3 * level + 2]);
        }
    }

    function _today() private view returns (uint16) {
        return (block.timestamp / 1 days).toUint16();
    }
}
