package httpapi

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

func TestPersonalDataCoversTheWholeBoundary(t *testing.T) {
	guest := &aggregates.Type{Name: "guest", Boundary: "reception", Personal: true}
	room := &aggregates.Type{Name: "room", Boundary: "reception"}
	menu := &aggregates.Type{Name: "menu"}
	h := &Handler{cfg: Config{Aggregates: []*aggregates.Type{guest, room, menu}}}
	for typ, want := range map[*aggregates.Type]bool{guest: true, room: true, menu: false} {
		if got := h.logHasPersonalData(typ); got != want {
			t.Errorf("got %t for %s, want %t", got, typ.Name, want)
		}
	}
}
