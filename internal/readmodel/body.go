package readmodel

// OwnedBody is the Body of the events of a projection with OwnsBodies. All copies of an event share it, so the decoded
// event is handed out only once, even if a batch is merged, divided or applied again.
type OwnedBody struct{ decoded any }

// NewOwnedBody wraps a decoded event that nothing else refers to.
func NewOwnedBody(decoded any) *OwnedBody { return &OwnedBody{decoded} }

// Take returns the decoded event, which the caller may modify and retain. Later calls return nil, and their callers
// must decode the event again.
func (b *OwnedBody) Take() (decoded any) {
	decoded, b.decoded = b.decoded, nil
	return decoded
}
