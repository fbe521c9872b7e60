// SPDX-License-Identifier: MIT OR Apache-2.0
pragma solidity 0.8.39;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {IERC721} from "@openzeppelin/contracts/token/ERC721/IERC721.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

/// Sells positions to the highest bidder. specs/protocol/chain.md §6.
///
/// The whole price goes to the seller: neither the protocol nor any position gains from a sale.
contract PositionAuction {
    using SafeCast for uint256;
    using SafeERC20 for IERC20;

    struct Auction {
        /// 0 once it is settled or cancelled.
        address seller;
        uint32 position;
        uint32 end;
        /// Late bids never move the end beyond this.
        uint32 latestEnd;
        /// 0 before the first bid.
        address bidder;
        /// The highest bid. Before the first one, the lowest that the seller accepts.
        uint96 price;
    }

    /// A late bid leaves others this long to answer.
    uint256 private constant ANSWER_TIME = 10 minutes;
    uint256 private constant EXTENSION_MAX = 1 days;

    IERC20 public immutable token;
    IERC721 public immutable registry;
    /// The hash of the text that a bidder has to confirm.
    bytes32 public immutable disclosure;

    /// Numbered from 1.
    mapping(uint32 id => Auction) public auctions;
    uint32 public count;
    /// Outbid amounts and proceeds. Their owners fetch them, so that nobody can block a bid.
    mapping(address owner => uint256) public refunds;

    event Opened(uint32 indexed id, uint32 indexed position, address indexed seller, uint96 price);
    event Bid(uint32 indexed id, address indexed bidder, uint96 amount, bytes32 disclosure);
    event Settled(uint32 indexed id, address indexed winner, uint96 price);
    event Refunded(address indexed owner, uint256 amount);

    error DurationIsOneHourToThirtyDays();
    error OtherDisclosure();
    error AuctionIsNotOpen();
    error SellerCannotBid();
    error BidTooLow();
    error AuctionHasNotEnded();

    constructor(IERC20 token_, IERC721 registry_, bytes32 disclosure_) {
        token = token_;
        registry = registry_;
        disclosure = disclosure_;
    }

    /// Takes a position of the caller into escrow. `duration` is in seconds.
    function open(uint32 position, uint96 price, uint32 duration) external {
        require(duration >= 1 hours && duration <= 30 days, DurationIsOneHourToThirtyDays());
        uint32 end = (block.timestamp + duration).toUint32();
        uint32 latestEnd = (end + EXTENSION_MAX).toUint32();
        auctions[++count] = Auction(msg.sender, position, end, latestEnd, address(0), price);
        emit Opened(count, position, msg.sender, price);
        registry.transferFrom(msg.sender, address(this), position);
    }

    function bid(uint32 id, uint96 amount, bytes32 confirmed) external {
        Auction storage auction = auctions[id];
        require(confirmed == disclosure, OtherDisclosure());
        require(block.timestamp < auction.end, AuctionIsNotOpen());
        require(msg.sender != auction.seller, SellerCannotBid());
        require(amount >= lowestBid(id), BidTooLow());
        if (auction.bidder != address(0)) refunds[auction.bidder] += auction.price;
        auction.bidder = msg.sender;
        auction.price = amount;
        uint256 answeredBy = Math.min(block.timestamp + ANSWER_TIME, auction.latestEnd);
        auction.end = Math.max(auction.end, answeredBy).toUint32();
        emit Bid(id, msg.sender, amount, confirmed);
        token.safeTransferFrom(msg.sender, address(this), amount);
    }

    /// Gives the position to the winner, or back to the seller. Anybody may call this after the
    /// end. The seller may also call it before the first bid.
    function settle(uint32 id) external {
        Auction memory auction = auctions[id];
        require(auction.seller != address(0), AuctionIsNotOpen());
        bool isSold = auction.bidder != address(0);
        bool isCancelled = !isSold && msg.sender == auction.seller;
        require(block.timestamp >= auction.end || isCancelled, AuctionHasNotEnded());
        delete auctions[id];
        address winner = isSold ? auction.bidder : auction.seller;
        uint96 price = isSold ? auction.price : 0;
        refunds[auction.seller] += price;
        emit Settled(id, winner, price);
        // Not `safeTransferFrom`: a winner that refuses the position must not block the seller.
        registry.transferFrom(address(this), winner, auction.position);
    }

    function withdrawRefund() external {
        uint256 amount = refunds[msg.sender];
        refunds[msg.sender] = 0;
        emit Refunded(msg.sender, amount);
        token.safeTransfer(msg.sender, amount);
    }

    /// The seller's price, or 5 % more than the highest bid.
    function lowestBid(uint32 id) public view returns (uint256) {
        Auction storage auction = auctions[id];
        uint256 price = auction.price;
        return auction.bidder == address(0) ? price : price + Math.max(Math.ceilDiv(price, 20), 1);
    }
}
