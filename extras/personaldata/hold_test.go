//go:build integration || full

package personaldata_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

func TestALegalHoldStopsAHandlerThatErases(t *testing.T) {
	t.Parallel()
	stays := decider.New[*hotelv1.Booking]("stay", decider.Deletable(),
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Booking, cmd *hotelv1.Book) (decider.Events, error) {
			return decider.Events{&hotelv1.Booked{GuestId: cmd.GuestId, Contact: cmd.Contact}}, nil
		}),
		decider.Handle(func(decider.CommandInfo, *hotelv1.Booking, *hotelv1.Anonymize) (decider.Events, error) {
			return decider.Events{decider.ForgetAll()}, nil
		}),
		decider.Handle(func(decider.CommandInfo, *hotelv1.Booking, *hotelv1.Register) (decider.Events, error) {
			return decider.Events{decider.Delete()}, nil
		}),
		decider.Apply(func(s *hotelv1.Booking, e *hotelv1.Booked) {
			s.GuestId = e.GuestId
			s.Contact = e.Contact
		}))
	s := newErasureSystem(t)
	s.restart(t, nil, cqrsflow.Aggregate(stays), cqrsflow.Policies(`@id("hold")
		forbid (principal, action == Action::"cqrsflow.v1.Forget", resource == PersonalData::"stay/held");
		@id("admins") permit (principal in Role::"admin", action, resource);`))
	client, err := cqrsflow.Client(s.App, stays)
	require.NoError(t, err)

	const name = "Zebulon"
	ctx := t.Context()
	for _, id := range []event.StreamID{"held", "free"} {
		mustRead(ctx, t, s.App, stays, id, mustSend(ctx, t, s.App, stays, id, bookingOf(string(id), name)))
	}

	assert.Equal(t, map[string]string{"book": "", "anonymize": wire.CodeLegalHold, "register": wire.CodeLegalHold},
		previewCodes(t, s.App, "/v1/stays/held"))
	assert.Equal(t, map[string]string{"book": "", "anonymize": "", "register": ""},
		previewCodes(t, s.App, "/v1/stays/free"))

	var rejection *event.Rejection
	_, err = client.Do(ctx, "held", &hotelv1.Anonymize{})
	require.ErrorAs(t, err, &rejection, "ForgetAll")
	assert.Equal(t, wire.CodeLegalHold, rejection.Code)

	_, err = client.Do(ctx, "held", &hotelv1.Register{Name: name})
	require.ErrorAs(t, err, &rejection, "Delete")
	assert.Equal(t, wire.CodeLegalHold, rejection.Code)

	after := mustSend(ctx, t, s.App, stays, "free", &hotelv1.Anonymize{})
	assert.Empty(t, mustRead(ctx, t, s.App, stays, "free", after).State.Contact.GetName())
	after = mustSend(ctx, t, s.App, stays, "held", bookingOf("held", name))
	assert.EqualValues(t, 2, mustRead(ctx, t, s.App, stays, "held", after).Version)
}

// previewCodes returns the predicted code of each command to the stream with a path.
func previewCodes(t *testing.T, app *cqrsflow.App, path string) map[string]string {
	t.Helper()
	request := httptest.NewRequest(http.MethodGet, path+"/preview", nil)
	request.Header.Set("Login", "admin")
	response := httptest.NewRecorder()
	app.ServeHTTP(response, request)
	require.Equal(t, http.StatusOK, response.Code, response.Body)

	var list api.PreviewList
	require.NoError(t, json.Unmarshal(response.Body.Bytes(), &list))
	codes := map[string]string{}
	for _, preview := range list.Items {
		codes[preview.Command] = preview.Code
	}

	return codes
}

func TestALegalHoldStopsAStepOfATransaction(t *testing.T) {
	t.Parallel()
	steps := decider.New[*hotelv1.Booking]("stay", decider.Boundary("hotel"),
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Booking, cmd *hotelv1.Book) (decider.Events, error) {
			return decider.Events{&hotelv1.Booked{GuestId: cmd.GuestId, Contact: cmd.Contact}}, nil
		}),
		decider.Handle(func(decider.CommandInfo, *hotelv1.Booking, *hotelv1.Anonymize) (decider.Events, error) {
			return decider.Events{decider.ForgetAll()}, nil
		}, decider.Step),
		decider.Apply(func(s *hotelv1.Booking, e *hotelv1.Booked) {
			s.GuestId = e.GuestId
			s.Contact = e.Contact
		}))
	// The transaction erases its target, and the stream that the note names.
	stays := steps.With(decider.Transaction(func(tx *decider.Tx, cmd *hotelv1.Note) error {
		if _, err := steps.Do(tx, tx.Stream, &hotelv1.Anonymize{}); err != nil {
			return err
		}

		_, err := steps.Do(tx, event.StreamID(cmd.Text), &hotelv1.Anonymize{})
		return err
	}))
	s := newErasureSystem(t)
	s.restart(t, nil, cqrsflow.Aggregate(stays), cqrsflow.Policies(`@id("hold")
		forbid (principal, action == Action::"cqrsflow.v1.Forget", resource == PersonalData::"stay/held");`))
	client, err := cqrsflow.Client(s.App, stays)
	require.NoError(t, err)

	const name = "Zebulon"
	ctx := t.Context()
	for _, id := range []event.StreamID{"held", "free", "other"} {
		mustSend(ctx, t, s.App, stays, id, bookingOf(string(id), name))
	}

	var rejection *event.Rejection
	_, err = client.Do(ctx, "free", &hotelv1.Note{Text: "held"})
	require.ErrorAs(t, err, &rejection)
	assert.Equal(t, wire.CodeLegalHold, rejection.Code)

	after := mustSend(ctx, t, s.App, stays, "other", bookingOf("other", name))
	for _, id := range []event.StreamID{"held", "free"} {
		assert.Equal(t, name, mustRead(ctx, t, s.App, stays, id, after).State.Contact.GetName(), id)
	}

	after = mustSend(ctx, t, s.App, stays, "free", &hotelv1.Note{Text: "other"})
	assert.Empty(t, mustRead(ctx, t, s.App, stays, "other", after).State.Contact.GetName())
}
