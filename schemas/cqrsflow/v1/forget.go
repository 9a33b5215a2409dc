package cqrsflowv1

// Covers reports whether the event erases the personal data of a subject in its stream. The empty subject stands for
// the stream itself.
func (x *Forgotten) Covers(subject string) bool {
	switch {
	case x.GetAllSubjects():
		return true
	case subject == "":
		return x.GetSubjectIsStream()
	default:
		return subject == x.GetSubject()
	}
}
