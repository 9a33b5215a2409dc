package depot

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/decider"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// Parcels is the aggregate type of parcels.
var Parcels = decider.New[*depotv1.Parcel]("parcel",
	decider.Handle(book), decider.Apply(booked),
	decider.Handle(pay), decider.Apply(paid), decider.Apply(overpaid),
	decider.Handle(dispatch), decider.Apply(dispatched),
	decider.Handle(scan), decider.Apply(scanned),

	decider.Version(2),
	decider.Upcast(repairWeight),
	decider.Apply(func(s *depotv1.Parcel, e *depotv1.WeightMeasured) { s.Grams = e.Grams }),

	decider.Handle(changeDelivery),
	decider.Apply(redirected),
	decider.Apply(rescheduled),
	decider.Apply(deliveryChanged),
)

func book(c decider.CommandInfo, _ *depotv1.Parcel, cmd *depotv1.Book) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("parcel_exists", "parcel %s is already booked", c.Stream)
	}

	return decider.Events{&depotv1.Booked{Zone: cmd.Zone, PriceCents: cmd.PriceCents}}, nil
}

func booked(s *depotv1.Parcel, e *depotv1.Booked) {
	s.Status = "booked"
	s.PriceCents = e.PriceCents
}

func pay(c decider.CommandInfo, s *depotv1.Parcel, cmd *depotv1.Pay) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, unknownParcel(c)
	case s.Payment == cmd.Payment || slices.Contains(s.ExtraPayments, cmd.Payment):
		return nil, nil // a repeated delivery is accepted without events
	case s.Payment != "":
		return decider.Events{&depotv1.Overpaid{Payment: cmd.Payment}}, nil // it must be refunded
	}

	return decider.Events{&depotv1.Paid{Payment: cmd.Payment}}, nil
}

func paid(s *depotv1.Parcel, e *depotv1.Paid) {
	s.Status = "paid"
	s.Payment = e.Payment
}

func overpaid(s *depotv1.Parcel, e *depotv1.Overpaid) {
	s.ExtraPayments = append(s.ExtraPayments, e.Payment)
}

func dispatch(c decider.CommandInfo, s *depotv1.Parcel, _ *depotv1.Dispatch) (decider.Events, error) {
	if s.Status != "paid" {
		return nil, event.Reject("not_ready", "parcel %s is not waiting for its dispatch", c.Stream)
	}

	return decider.Events{&depotv1.Dispatched{}}, nil
}

func dispatched(s *depotv1.Parcel, _ *depotv1.Dispatched) { s.Status = "dispatched" }

func scan(c decider.CommandInfo, _ *depotv1.Parcel, cmd *depotv1.Scan) (decider.Events, error) {
	if c.Version == 0 {
		return nil, unknownParcel(c)
	}

	return decider.Events{&depotv1.Scanned{Depot: cmd.Depot}}, nil
}

func scanned(s *depotv1.Parcel, e *depotv1.Scanned) { s.Depot = e.Depot }

func unknownParcel(c decider.CommandInfo) error {
	return event.Reject("parcel_unknown", "parcel %s does not exist", c.Stream)
}
