package password

import "golang.org/x/text/unicode/norm"

// normalise returns the same bytes for passwords that look the same, such as an é that one keyboard sends as one letter
// and another as e with an accent. It uses NFC, as RFC 8265 requires for passwords. NFKC would also unify characters
// that look different (ﬁ and fi, ² and 2), and so weaken the password. Spaces are kept, and nothing is trimmed. The
// normal form must never change, because users with stored hashes would be locked out.
func normalise(password string) string { return norm.NFC.String(password) }
