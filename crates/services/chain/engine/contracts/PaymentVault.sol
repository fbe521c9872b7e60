// SPDX-License-Identifier: MIT OR Apache-2.0
pragma solidity 0.8.39;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import {EIP712} from "@openzeppelin/contracts/utils/cryptography/EIP712.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import {FeeSplitter} from "./FeeSplitter.sol";
import {BPS, UNIT} from "./Units.sol";

/// Holds the deposits of clients, and pays them out against cumulative vouchers.
/// specs/protocol/chain.md §2.
///
/// Cashing a voucher is the only way in which a fee arises. The vault has no owner.
contract PaymentVault is EIP712 {
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    /// A client's promise of everything on one lane so far. It replaces all lower ones.
    struct Voucher {
        address client;
        address payee;
        uint64 lane;
        uint128 cumulative;
        /// The root over the receipts that it pays. Only the event repeats it.
        bytes32 receiptsRoot;
    }

    struct Account {
        /// Any voucher of the client can take this.
        uint96 free;
        /// The part of `free` that the client wants back.
        uint96 thawing;
        /// When it can have that. 0 if it has not asked.
        uint40 withdrawAt;
    }

    struct Lane {
        uint128 paid;
        /// Only vouchers of this lane can take this.
        uint96 reserved;
        /// When the client can free the reserve. 0 if it has not asked.
        uint32 releaseAt;
    }

    /// A key that signs vouchers for a client, so that the client's own key can stay offline.
    struct Signer {
        /// What its vouchers may still take from the free funds.
        uint96 left;
        uint40 until;
        /// Stays true. Otherwise a client could void the vouchers against its reserves.
        bool isKnown;
    }

    bytes32 private constant VOUCHER_TYPE = keccak256(
        "Voucher(address client,address payee,uint64 lane,uint128 cumulative,bytes32 receiptsRoot)"
    );
    uint256 private constant FEE_BPS_MAX = 1500;

    IERC20 public immutable token;
    FeeSplitter public immutable splitter;
    uint256 public immutable feeBps;
    /// The seconds for which payees can still cash after a client has asked for its funds.
    uint256 public immutable thaw;
    /// The block of the deployment. No event is older.
    uint256 public immutable firstBlock;

    mapping(address client => Account) public accounts;
    mapping(address client => mapping(address payee => mapping(uint64 lane => Lane))) public lanes;
    mapping(address client => mapping(address signer => Signer)) public signers;

    event Deposited(address indexed client, uint256 amount);
    event Reserved(address indexed client, address indexed payee, uint64 lane, uint256 amount);
    event ReleaseRequested(address indexed client, address indexed payee, uint64 lane, uint256 due);
    event Released(address indexed client, address indexed payee, uint64 lane, uint256 amount);
    event WithdrawRequested(address indexed client, uint256 amount, uint256 due);
    event Withdrawn(address indexed client, uint256 amount);
    event SignerAuthorized(address indexed client, address signer, uint256 until, uint256 cap);
    event Cashed(
        address indexed client,
        address indexed payee,
        uint64 lane,
        uint256 gross,
        uint256 fee,
        uint128 cumulative,
        bytes32 receiptsRoot
    );
    /// The funds did not suffice. The rest can be cashed with the same voucher later.
    event Bounced(address indexed client, address indexed payee, uint64 lane, uint256 shortfall);
    event Skipped(uint256 index);

    error ParameterOutOfRange();
    error NotEnoughFreeFunds();
    error NotRequested();
    error StillThawing();
    error InvalidOrStaleVoucher();
    error LengthsDiffer();

    constructor(IERC20 token_, FeeSplitter splitter_, uint256 feeBps_, uint256 thaw_)
        EIP712("pocketmesh vault", "1")
    {
        require(feeBps_ <= FEE_BPS_MAX, ParameterOutOfRange());
        require(thaw_ >= 15 minutes && thaw_ <= 30 days, ParameterOutOfRange());
        token = token_;
        splitter = splitter_;
        feeBps = feeBps_;
        thaw = thaw_;
        firstBlock = block.number;
    }

    function deposit(uint96 amount) external {
        accounts[msg.sender].free += amount;
        emit Deposited(msg.sender, amount);
        token.safeTransferFrom(msg.sender, address(this), amount);
    }

    /// Sets funds aside for one lane, and cancels a request to release them.
    function reserve(address payee, uint64 lane, uint96 amount) external {
        Account storage account = accounts[msg.sender];
        require(amount <= account.free, NotEnoughFreeFunds());
        account.free -= amount;
        Lane storage state = lanes[msg.sender][payee][lane];
        state.reserved += amount;
        state.releaseAt = 0;
        emit Reserved(msg.sender, payee, lane, amount);
    }

    function requestRelease(address payee, uint64 lane) external {
        uint32 due = (block.timestamp + thaw).toUint32();
        lanes[msg.sender][payee][lane].releaseAt = due;
        emit ReleaseRequested(msg.sender, payee, lane, due);
    }

    /// Frees what is left of a reserve.
    function release(address payee, uint64 lane) external {
        Lane storage state = lanes[msg.sender][payee][lane];
        _requireThawed(state.releaseAt);
        uint96 amount = state.reserved;
        state.reserved = 0;
        state.releaseAt = 0;
        accounts[msg.sender].free += amount;
        emit Released(msg.sender, payee, lane, amount);
    }

    /// Replaces an earlier request, and starts the thaw again. An amount of 0 cancels it.
    function requestWithdraw(uint96 amount) external {
        Account storage account = accounts[msg.sender];
        require(amount <= account.free, NotEnoughFreeFunds());
        account.thawing = amount;
        account.withdrawAt = amount == 0 ? 0 : (block.timestamp + thaw).toUint40();
        emit WithdrawRequested(msg.sender, amount, account.withdrawAt);
    }

    /// Pays out what was requested, or what vouchers have left of it.
    function withdraw() external {
        Account storage account = accounts[msg.sender];
        _requireThawed(account.withdrawAt);
        uint96 amount = Math.min(account.thawing, account.free).toUint96();
        accounts[msg.sender] = Account(account.free - amount, 0, 0);
        emit Withdrawn(msg.sender, amount);
        token.safeTransfer(msg.sender, amount);
    }

    /// Lets `signer` spend up to `cap` of the free funds before `until`. A cap of 0 revokes that at
    /// once. A signer can always spend reserves, whose payees the client has chosen.
    function authorizeSigner(address signer, uint40 until, uint96 cap) external {
        signers[msg.sender][signer] = Signer(cap, until, true);
        emit SignerAuthorized(msg.sender, signer, until, cap);
    }

    /// Pays the voucher's payee. Anybody may call this.
    function cash(Voucher calldata voucher, bytes calldata signature) external {
        require(_cash(voucher, signature), InvalidOrStaleVoucher());
    }

    /// The same for several. A bad voucher is skipped, so that it cannot block the others.
    function cashMany(Voucher[] calldata vouchers, bytes[] calldata signatures) external {
        require(vouchers.length == signatures.length, LengthsDiffer());
        for (uint256 i = 0; i < vouchers.length; i++) {
            if (!_cash(vouchers[i], signatures[i])) emit Skipped(i);
        }
    }

    function hashVoucher(Voucher calldata voucher) public view returns (bytes32) {
        return _hashTypedDataV4(keccak256(abi.encode(VOUCHER_TYPE, voucher)));
    }

    /// Returns false, and changes nothing, if the voucher is not valid or was paid in full.
    function _cash(Voucher calldata voucher, bytes calldata signature) private returns (bool) {
        Lane storage lane = lanes[voucher.client][voucher.payee][voucher.lane];
        // A transfer to address 0 would revert the whole batch.
        if (voucher.cumulative <= lane.paid || voucher.payee == address(0)) return false;
        (address signer, ECDSA.RecoverError failure,) =
            ECDSA.tryRecoverCalldata(hashVoucher(voucher), signature);
        if (failure != ECDSA.RecoverError.NoError) return false;
        if (signer != voucher.client && !signers[voucher.client][signer].isKnown) return false;

        uint256 owed = voucher.cumulative - lane.paid;
        uint96 gross = Math.min(owed, lane.reserved).toUint96();
        lane.reserved -= gross;
        if (gross < owed) gross += _takeFree(voucher.client, signer, owed - gross);
        lane.paid += gross;
        if (gross < owed) emit Bounced(voucher.client, voucher.payee, voucher.lane, owed - gross);
        if (gross > 0) _pay(voucher, gross);
        return true;
    }

    function _takeFree(address client, address signer, uint256 wanted) private returns (uint96) {
        Account storage account = accounts[client];
        uint96 taken = Math.min(wanted, account.free).toUint96();
        if (signer != client) {
            Signer storage rights = signers[client][signer];
            taken = block.timestamp < rights.until ? Math.min(taken, rights.left).toUint96() : 0;
            rights.left -= taken;
        }
        account.free -= taken;
        return taken;
    }

    function _pay(Voucher calldata voucher, uint256 gross) private {
        // Rounded down, in the payee's favour.
        uint64 feeUnits = (gross * feeBps / (BPS * UNIT)).toUint64();
        uint256 fee = feeUnits * UNIT;
        emit Cashed(
            voucher.client,
            voucher.payee,
            voucher.lane,
            gross,
            fee,
            voucher.cumulative,
            voucher.receiptsRoot
        );
        token.safeTransfer(voucher.payee, gross - fee);
        if (feeUnits > 0) {
            token.safeTransfer(address(splitter), fee);
            splitter.onFee(voucher.payee, feeUnits, ((gross - fee) / UNIT).toUint64());
        }
    }

    function _requireThawed(uint256 due) private view {
        require(due != 0, NotRequested());
        require(block.timestamp >= due, StillThawing());
    }
}
