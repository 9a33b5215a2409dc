package mail

import (
	"slices"

	"golang.org/x/text/language"
)

const (
	// maxLanguage is the maximum length of a language tag, in bytes (RFC 5646, section 4.4.1).
	maxLanguage = 35
	// maxAcceptLanguage is the maximum length of an Accept-Language header that is parsed, in bytes.
	maxAcceptLanguage = 512
)

// ParseLanguage returns the canonical form of a BCP 47 language tag, such as "pt-BR" for "pt_br". It reports whether
// the text names a language.
func ParseLanguage(text string) (string, bool) {
	tag, err := language.Parse(text)
	if err != nil || !isLanguage(tag) {
		return "", false
	}

	return tag.String(), true
}

// isLanguage rejects tags that name no particular language, such as the result of "*", and tags that are too long.
func isLanguage(tag language.Tag) bool {
	base, _, _ := tag.Raw()
	return base.String() != "und" && base.String() != "mul" && len(tag.String()) <= maxLanguage
}

// Negotiate returns the language for a client that has sent the given Accept-Language header: the first of its
// languages for which there are templates. If there is none, it returns the client's first language, because the
// application may add templates later. It returns "" if the header is malformed or names no language.
func (t *Templates) Negotiate(acceptLanguage string) string {
	if len(acceptLanguage) > maxAcceptLanguage {
		return ""
	}

	accepted, _, err := language.ParseAcceptLanguage(acceptLanguage)
	accepted = slices.DeleteFunc(accepted, func(tag language.Tag) bool { return !isLanguage(tag) })
	if err != nil || len(accepted) == 0 {
		return ""
	}

	for _, tag := range accepted {
		if _, found := closestLanguage(t.languages, tag.String()); found {
			return tag.String()
		}
	}

	return accepted[0].String()
}

// closestLanguage returns the available language that is the wanted one or a variant of it, such as "de" for "de-AT",
// or "zh-Hant" for "zh-TW".
func closestLanguage(available []string, wanted string) (closest string, found bool) {
	if len(available) == 0 || wanted == "" {
		return "", false
	}

	tags := make([]language.Tag, len(available))
	for i, name := range available {
		tags[i] = language.Make(name)
	}

	_, index, confidence := language.NewMatcher(tags).Match(language.Make(wanted))
	if confidence < language.High {
		return "", false
	}

	return available[index], true
}
