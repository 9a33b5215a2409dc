package readstore

// These are exported for tests of PostgreSQL's plans for them.
const (
	RelatedSQL               = relatedSQL
	UnsuccessfulFollowUpsSQL = unsuccessfulFollowUpsSQL
	UnsuccessfulCommandsSQL  = unsuccessfulCommandsSQL
)
