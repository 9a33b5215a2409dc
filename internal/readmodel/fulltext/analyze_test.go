package fulltext

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func TestTerms(t *testing.T) {
	for text, want := range map[string]string{
		"":                           "",
		"Blue Shirt, XL!":            "blue|shirt|xl",
		"AB-12/c":                    "ab|12|c",
		"O'Brien’s 'quoted' dogs' '": "obriens|quoted|dogs",
		"L'Écume des jours, qu’elle, dell'Arte": "lecume|des|jours|quelle|dellarte",
		"rock'n'roll, aujourd'hui":              "rocknroll|aujourdhui",
		"11.77":                                 "11|77",
		"Straße İstanbul ÅNGSTRÖM":              "strasse|istanbul|angstrom",
		"Smørrebrød Łódź Đà ılık æsir Œuvre":    "smorrebrod|lodz|da|ilik|aesir|oeuvre",
		"máŋga Əli Ɛyɛ Ƙofa":                    "manga|eli|eye|kofa",
		"e\u0301te\u0301 été":                   "ete|ete",
		"ﬁne ½ ㎏ Ａ１":                            "fine|1|2|kg|a1",
		"東京タワー":                                 "東|京|タ|ワ|ー",
		"ｶﾞｰﾄﾞ ㍿ Acme™":                         "ガ|ー|ド|株|式|会|社|acme",
		"ⓐⓑ ﻣﺮﺣﺒﺎ مَرْحَبًا مـرحـبا":            "ab|مرحبا|مرحبا|مرحبا",
		"שָׁלוֹם ज़रा":                          "שלום|जरा",
		"がか กิกี कि":                            "が|か|กิ|กี|कि",
		"abc東def":                               "abc|東|def",
		"soft\u00adhyphen zw\u200dj":            "softhyphen|zwj",
		"🎉party🎉":                               "🎉|party|🎉",
		"❤️ ❤":                                  "❤|❤",
		"ΟΔΥΣΣΕΥΣ ς":                            "οδυσσευσ|σ",
		"नमस्ते":                                "नमस्ते",
		"a\u0000b\x1ec":                         "a|b|c",
		"\u0301 lone mark":                      "lone|mark",
		"\xff\xfebroken\xff":                    "broken",
		strings.Repeat("y", 100):                strings.Repeat("y", 64),
		strings.Repeat("ü", 100) + " ":          strings.Repeat("u", 64),
	} {
		require.Equal(t, want, strings.Join(termsOf(Tokens(nil, text)), "|"), "%q", text)
	}
}

// Some characters decompose into quotes or backslashes.
func TestTermsNeedNoEscaping(t *testing.T) {
	for r := range unicode.MaxRune + 1 {
		for _, term := range termsOf(Tokens(nil, "a"+string(r)+"b")) {
			if strings.ContainsAny(term, ` "'\`) || strings.ContainsFunc(term, unicode.IsControl) {
				t.Errorf("%U results in %q", r, term)
			}
		}
	}
}

// For any text, terms are valid UTF-8, have no spaces, and are in the order of the text.
func FuzzTokens(f *testing.F) {
	for _, seed := range []string{
		"Blue Shirt", "O'Brien’s", "東京タワー ｶﾞ", "e\u0301\u200d❤️🎉", "\xff\x00",
		"ﬁ ½ İ ς ß ﷺ", "'''", "a'", "\u0e33\u0e01",
	} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		var last Token
		for _, token := range Tokens(nil, text) {
			// the words of one character, such as ½, begin at the same place
			require.GreaterOrEqual(t, token.Start, last.Start)
			require.GreaterOrEqual(t, token.End, last.End)
			require.Greater(t, token.End, token.Start)
			require.LessOrEqual(t, token.End, len(text))
			last = token
			require.NotEmpty(t, token.Term)
			require.True(t, utf8.ValidString(token.Term), "%q", token.Term)
			require.Len(t, strings.Fields(token.Term), 1, "%q", token.Term)
			require.LessOrEqual(t, utf8.RuneCountInString(token.Term), maxTerm)
		}
	})
}
