// SPDX-License-Identifier: MIT OR Apache-2.0
pragma solidity 0.8.39;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import {FeeSplitter} from "./FeeSplitter.sol";
import {UNIT} from "./Units.sol";

/// Locks a principal for a term, in return for a share of fees. specs/protocol/chain.md §4.
///
/// There is no rate. A principal is never paid to anybody but its owner.
contract InvestorPackages is ReentrancyGuardTransient {
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    struct Package {
        /// 0 once it is closed.
        address owner;
        /// In units.
        uint64 principal;
        uint32 unlockAt;
        /// 0 once it has expired.
        uint128 weight;
        /// Units that it had earned when it expired, and that are not claimed.
        uint64 earned;
        /// `sharePerWeight` when it was bought, or last claimed.
        uint256 settledAt;
    }

    uint256 private constant PRECISION = 1e27;

    IERC20 public immutable token;
    FeeSplitter public immutable splitter;
    /// The hash of the text that a buyer has to confirm.
    bytes32 public immutable disclosure;

    /// Numbered from 1.
    mapping(uint32 id => Package) public packages;
    uint32 public count;
    uint64 public totalPrincipal;
    uint128 public totalWeight;
    /// The units that one weight has earned since the start, times `PRECISION`.
    uint256 public sharePerWeight;

    event Bought(
        uint32 indexed id, address indexed owner, uint64 principal, uint8 term, bytes32 disclosure
    );
    event Claimed(uint32 indexed id, address indexed owner, uint64 units);
    event Expired(uint32 indexed id);
    event Closed(uint32 indexed id, address indexed owner, uint64 principal);

    error OtherDisclosure();
    error TermIsOneToThreeYears();
    error NoPrincipal();
    error NotYourPackage();
    error StillLocked();

    constructor(IERC20 token_, FeeSplitter splitter_, bytes32 disclosure_) {
        token = token_;
        splitter = splitter_;
        disclosure = disclosure_;
    }

    /// `term` is in years. Each year beyond the first adds a quarter to the weight.
    function buy(uint8 term, uint64 principal, bytes32 confirmed) external nonReentrant {
        require(confirmed == disclosure, OtherDisclosure());
        require(term >= 1 && term <= 3, TermIsOneToThreeYears());
        require(principal > 0, NoPrincipal());
        _collect();
        uint128 weight = uint128(principal) * (3 + term);
        uint32 unlockAt = (block.timestamp + uint256(term) * 365 days).toUint32();
        packages[++count] = Package(msg.sender, principal, unlockAt, weight, 0, sharePerWeight);
        totalPrincipal += principal;
        totalWeight += weight;
        emit Bought(count, msg.sender, principal, term, confirmed);
        token.safeTransferFrom(msg.sender, address(this), principal * UNIT);
    }

    function claim(uint32 id) external nonReentrant {
        _claim(id);
    }

    /// Ends the share of a package whose term is over. Anybody may call this.
    function expire(uint32 id) external nonReentrant {
        _expire(id);
    }

    /// Returns the principal, with what is not claimed yet.
    function close(uint32 id) external nonReentrant {
        _expire(id);
        _claim(id);
        uint64 principal = packages[id].principal;
        delete packages[id];
        totalPrincipal -= principal;
        emit Closed(id, msg.sender, principal);
        token.safeTransfer(msg.sender, principal * UNIT);
    }

    /// The units that `claim` would pay now.
    function claimable(uint32 id) external view returns (uint64) {
        (uint64 pool,,) = splitter.pools();
        uint256 uncollected = totalWeight == 0 ? 0 : pool * PRECISION / totalWeight;
        return _earned(packages[id], sharePerWeight + uncollected);
    }

    function _claim(uint32 id) private {
        Package storage package = packages[id];
        require(package.owner == msg.sender, NotYourPackage());
        _collect();
        uint64 units = _earned(package, sharePerWeight);
        package.earned = 0;
        package.settledAt = sharePerWeight;
        emit Claimed(id, msg.sender, units);
        token.safeTransfer(msg.sender, units * UNIT);
    }

    function _expire(uint32 id) private {
        Package storage package = packages[id];
        require(block.timestamp >= package.unlockAt, StillLocked());
        if (package.weight == 0) return;
        _collect();
        package.earned = _earned(package, sharePerWeight);
        totalWeight -= package.weight;
        package.weight = 0;
        emit Expired(id);
    }

    /// Shares out the fees so far. This must precede every change of a weight.
    function _collect() private {
        uint64 units = splitter.drainInvestorPool(totalWeight > 0);
        if (units > 0) sharePerWeight += units * PRECISION / totalWeight;
    }

    function _earned(Package storage package, uint256 share) private view returns (uint64) {
        uint256 since = package.weight * (share - package.settledAt) / PRECISION;
        return package.earned + since.toUint64();
    }
}
