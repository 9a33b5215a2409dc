package depot

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/decider"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// MemberParts returns the parts of a loyalty programme whose aggregate is being split into members and wallets.
func MemberParts() []cqrsflow.Part {
	return []cqrsflow.Part{
		cqrsflow.Aggregate(Members, cqrsflow.List("points_moved")),
		cqrsflow.Aggregate(Wallets),
		reactor.Part(OpenWallets),
	}
}

// Members is the aggregate type that used to keep the points.
var Members = decider.New[*depotv1.Member]("member",
	decider.Handle(addPoints), decider.Apply(pointsAdded),
	decider.Handle(movePoints), decider.Apply(pointsMoved),
)

func addPoints(c decider.CommandInfo, s *depotv1.Member, cmd *depotv1.AddPoints) (decider.Events, error) {
	if s.PointsMoved {
		return nil, event.Reject("points_moved", "the points of %s are in a wallet", c.Stream)
	}

	return decider.Events{&depotv1.PointsAdded{Points: cmd.Points}}, nil
}

func pointsAdded(s *depotv1.Member, e *depotv1.PointsAdded) { s.Points += e.Points }

func movePoints(_ decider.CommandInfo, s *depotv1.Member, _ *depotv1.MovePoints) (decider.Events, error) {
	if s.PointsMoved {
		return nil, nil
	}

	return decider.Events{&depotv1.PointsMoved{Points: s.Points}}, nil
}

func pointsMoved(s *depotv1.Member, _ *depotv1.PointsMoved) {
	s.Points = 0
	s.PointsMoved = true
}

// Wallets is the aggregate type that keeps the points from now on.
var Wallets = decider.New[*depotv1.Wallet]("wallet",
	decider.Handle(openWallet, decider.Internal),
	decider.Apply(func(s *depotv1.Wallet, e *depotv1.WalletOpened) { s.Points = e.Points }),
)

func openWallet(c decider.CommandInfo, _ *depotv1.Wallet, cmd *depotv1.OpenWallet) (decider.Events, error) {
	if c.Version > 0 { // the command was repeated
		return nil, nil
	}

	return decider.Events{&depotv1.WalletOpened{Points: cmd.Points}}, nil
}

// OpenWallets is the reactor that opens a wallet with the points that have left a member.
var OpenWallets = reactor.Spec{Name: "open_wallets", BeginAt: consumers.Start, On: []reactor.Handler{
	reactor.Handle(func(e *event.Recorded, moved *depotv1.PointsMoved) (event.StreamID, *depotv1.OpenWallet) {
		return e.Stream, &depotv1.OpenWallet{Points: moved.Points}
	}),
}}
