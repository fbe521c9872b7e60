// SPDX-License-Identifier: MIT OR Apache-2.0
pragma solidity 0.8.39;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import {ReferralRegistry} from "./ReferralRegistry.sol";
import {BPS, UNIT} from "./Units.sol";

/// Divides each fee between investors, positions and the commons. specs/protocol/chain.md §3.
///
/// Only the vault can add to a pool. So nothing but a cashed voucher ever pays anybody.
contract FeeSplitter {
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    /// In units.
    struct Pools {
        uint64 investor;
        uint64 referral;
        uint64 commons;
    }

    /// A payment from the commons that the treasury has announced.
    struct Grant {
        address to;
        uint64 units;
        uint32 due;
    }

    /// Together they are half of a fee. So a party that pays itself loses the other half, unless
    /// the treasury grants it back.
    uint256 public constant INVESTOR_BPS = 3000;
    uint256 public constant REFERRAL_BPS = 2000;
    uint256 public constant GRANT_DELAY = 7 days;

    IERC20 public immutable token;
    address public immutable vault;
    address public immutable packages;
    ReferralRegistry public immutable registry;
    /// Not used here. It lets a reader find all contracts from the vault's address.
    address public immutable auction;
    /// May spend the commons, and nothing else.
    address public immutable treasury;

    Pools public pools;
    mapping(bytes32 purpose => Grant) public grants;

    event GrantAnnounced(bytes32 indexed purpose, address indexed to, uint64 units, uint256 due);
    event GrantPaid(bytes32 indexed purpose, address indexed to, uint64 units);

    error NotAllowed();
    error GrantNotDue();

    constructor(
        IERC20 token_,
        address vault_,
        address packages_,
        ReferralRegistry registry_,
        address auction_,
        address treasury_
    ) {
        token = token_;
        vault = vault_;
        packages = packages_;
        registry = registry_;
        auction = auction_;
        treasury = treasury_;
    }

    modifier only(address caller) {
        require(msg.sender == caller, NotAllowed());
        _;
    }

    /// The vault has transferred `fee` units, and has paid `net` units to `payee`.
    function onFee(address payee, uint64 fee, uint64 net) external only(vault) {
        uint64 investor = (fee * INVESTOR_BPS / BPS).toUint64();
        uint64 referral = (fee * REFERRAL_BPS / BPS).toUint64();
        if (!registry.accrue(payee, referral, net)) referral = 0;
        Pools memory was = pools;
        pools = Pools(
            was.investor + investor,
            was.referral + referral,
            was.commons + (fee - investor - referral)
        );
    }

    /// Hands the investor pool to the packages, and returns its units. Without holders it goes to
    /// the commons: the first buyer has no claim to earlier fees.
    function drainInvestorPool(bool hasHolders) external only(packages) returns (uint64 units) {
        units = pools.investor;
        pools.investor = 0;
        if (!hasHolders) {
            pools.commons += units;
            return 0;
        }
        if (units > 0) token.safeTransfer(packages, units * UNIT);
    }

    function payReferral(address to, uint64 units) external only(address(registry)) {
        pools.referral -= units;
        token.safeTransfer(to, units * UNIT);
    }

    /// No position can take these units: a level was missing, inactive or at its cap.
    function forfeitReferral(uint64 units) external only(address(registry)) {
        pools.referral -= units;
        pools.commons += units;
    }

    /// `purpose` is the hash of a public explanation. Announcing it again replaces the grant.
    function announceGrant(bytes32 purpose, address to, uint64 units) external only(treasury) {
        uint32 due = (block.timestamp + GRANT_DELAY).toUint32();
        grants[purpose] = Grant(to, units, due);
        emit GrantAnnounced(purpose, to, units, due);
    }

    function payGrant(bytes32 purpose) external {
        Grant memory grant = grants[purpose];
        require(grant.due != 0 && block.timestamp >= grant.due, GrantNotDue());
        delete grants[purpose];
        pools.commons -= grant.units;
        emit GrantPaid(purpose, grant.to, grant.units);
        token.safeTransfer(grant.to, grant.units * UNIT);
    }
}
