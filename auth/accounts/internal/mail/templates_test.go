package mail

import (
	"net/mail"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
	"github.com/cqrsflow/cqrsflow/internal/testkit/texttest"
)

var (
	ada  = Recipient{Address: "ada@example.org"}
	link = secret.Of("https://shop.example/confirm?x=1&y=2#token=abc")
)

// folder returns a folder with a valid template for each name. The subject of a template is its name.
func folder(names ...string) fstest.MapFS {
	files := fstest.MapFS{}
	for _, name := range names {
		files[name] = &fstest.MapFile{Data: []byte(name + "\n\n{{.Link}}\n")}
	}

	return files
}

// Each built-in mail names the product, and contains a link only if it needs one.
func TestBuiltInTemplates(t *testing.T) {
	const product = "Käthes Shop <&>"
	templates, err := NewTemplates(TemplatesConfig{Product: product})
	require.NoError(t, err)
	assert.Empty(t, templates.Missing())
	validity := map[Kind]string{Register: "24 hours", ChangeAddress: "24 hours", ResetPassword: "30 minutes"}
	for _, kind := range kinds {
		m, err := templates.WithLink(kind, ada, link)
		require.NoError(t, err)
		assert.Equal(t, ada.Address, m.To)
		assert.Contains(t, m.Subject, product)
		assert.Contains(t, m.Text.Reveal(), product)
		if validFor, hasLink := validity[kind]; hasLink {
			assert.Contains(t, m.Text.Reveal(), "within "+validFor+":\n\n"+link.Reveal()+"\n")
		} else {
			assert.NotContains(t, m.Text.Reveal(), "http")
		}
	}
}

func TestInvalidLinksAreRejected(t *testing.T) {
	templates, err := NewTemplates(TemplatesConfig{Product: "Shop"})
	require.NoError(t, err)
	for _, bad := range []string{"", "shop.example/x", "javascript:alert(1)", "https://a.example/\nx", "https://"} {
		_, err := templates.WithLink(Register, ada, secret.Of(bad))
		require.ErrorIs(t, err, event.ErrInvalid, bad)
		assert.NotContains(t, err.Error(), "example")
	}
}

func TestTheClosestLanguageIsChosen(t *testing.T) {
	templates, err := NewTemplates(TemplatesConfig{
		Product:         "Shop",
		DefaultLanguage: "fr",
		Files: folder("register.fr.txt", "register.de.txt", "register.de-CH.txt", "register.pt-BR.txt",
			"register.zh-Hans.txt", "register.zh-Hant.txt", "reset-password.de.txt", "..data", ".gitkeep"),
	})
	require.NoError(t, err)
	for _, tc := range []struct {
		kind           Kind
		language, want string
	}{
		{Register, "de", "de"},
		{Register, "de-AT", "de"},
		{Register, "de-CH", "de-CH"},
		{Register, "pt", "pt-BR"},
		{Register, "zh-TW", "zh-Hant"},
		{Register, "zh-CN", "zh-Hans"},
		{Register, "ja", "fr"},
		{Register, "en", "en"},
		{Register, "en-US", "en"},
		{Register, "", "fr"},
		{ResetPassword, "de-CH", "de"},
		{ResetPassword, "pt", "en"},
	} {
		m, err := templates.WithLink(tc.kind, Recipient{Address: ada.Address, Language: tc.language}, link)
		require.NoError(t, err)
		assert.Equal(t, tc.want, m.Language, "%s for %q", tc.kind, tc.language)
		assert.Equal(t, tc.want != "en", m.Subject == fileName(tc.kind, tc.want), "the subject is %q", m.Subject)
	}

	assert.Contains(t, templates.Missing(), "reset-password.fr.txt")
	assert.NotContains(t, templates.Missing(), "reset-password.de-CH.txt")

	for header, want := range map[string]string{
		"de-AT,de;q=0.9":           "de-AT",
		"ja, fr;q=0.5, de;q=0.8":   "de",
		"en-US,en,de;q=0.5":        "en-US",
		"de;q=0, fr":               "fr",
		"ja":                       "ja",
		"*":                        "",
		"":                         "",
		"../../etc/passwd":         "",
		strings.Repeat("de,", 500): "",
	} {
		assert.Equal(t, want, templates.Negotiate(header), "Accept-Language: %.30s", header)
	}
}

func TestAnyVariantOfEnglishReplacesTheBuiltInText(t *testing.T) {
	templates, err := NewTemplates(TemplatesConfig{Product: "Shop", Files: folder("register.en-GB.txt")})
	require.NoError(t, err)
	for _, language := range []string{"en", "en-US", "ja"} {
		m, err := templates.WithLink(Register, Recipient{Address: ada.Address, Language: language}, link)
		require.NoError(t, err)
		assert.Equal(t, "register.en-GB.txt", m.Subject, language)
	}
}

// Users of the binary have no source code, so the guide must name every mail and its variables.
func TestTheGuideDescribesTheTemplates(t *testing.T) {
	guide := docpage.Read(t, "../../../../docs/guides/accounts.md#customize-the-e-mails")
	for _, kind := range kinds {
		_, rest, found := strings.Cut(guide, "| `"+fileName(kind, "LANGUAGE")+"` |")
		require.True(t, found, "the guide has a row for %s", kind)
		row, _, _ := strings.Cut(rest, "\n")
		for name := range kind.variables("", "") {
			if name != "Product" {
				assert.Contains(t, row, "`."+name+"`")
			}
		}
	}

	example, err := builtInFiles.ReadFile("templates/register.en.txt")
	require.NoError(t, err)
	assert.Contains(t, guide, string(example))
}

func TestATemplateFromWindowsReplacesTheBuiltInText(t *testing.T) {
	files := fstest.MapFS{"register.en.txt": {Data: []byte("\ufeffWelcome to {{.Product}}\r\n\r\n{{.Link}}\r\n")}}
	templates, err := NewTemplates(TemplatesConfig{Product: "Shop", Files: files})
	require.NoError(t, err)
	m, err := templates.WithLink(Register, ada, link)
	require.NoError(t, err)
	assert.Equal(t, "Welcome to Shop", m.Subject)
	assert.Equal(t, link.Reveal()+"\n", m.Text.Reveal())

	msg, err := m.compose(mail.Address{Address: "shop@example.org"}, time.Now())
	require.NoError(t, err)
	assert.Equal(t, []string{"en"}, msg.GetGenHeader("Content-Language"))
}

func TestEveryFormOfATemplateGivesTheSameMail(t *testing.T) {
	for form, content := range texttest.Forms("Grüße\n\nHallo\n{{.Link}}\n") {
		files := fstest.MapFS{"register.en.txt": {Data: []byte(content)}}
		templates, err := NewTemplates(TemplatesConfig{Product: "Shop", Files: files})
		require.NoError(t, err, form)
		m, err := templates.WithLink(Register, ada, link)
		require.NoError(t, err, form)
		assert.Equal(t, "Grüße", m.Subject, form)
		assert.Equal(t, "Hallo\n"+link.Reveal(), strings.TrimRight(m.Text.Reveal(), "\n"), form)
	}
}

func TestFaultyTemplatesAreRejectedAtTheStart(t *testing.T) {
	const valid = "Subject\n\n{{.Link}}"
	for _, tc := range []struct{ name, content, want string }{
		{"register.txt", valid, "<mail>.<language>.txt"},
		{"register.de.html", valid, "<mail>.<language>.txt"},
		{"regster.de.txt", valid, "there are [register "},
		{"register.german.txt", valid, "not a language tag"},
		{"register.pt_br.txt", valid, "must be register.pt-BR.txt"},
		{"register.de.txt", "Subject\n\n{{.Link", "register.de.txt:3"},
		{"register.de.txt", valid + "{{.Name}}", "the variables .Hours, .Link, .Product"},
		{"address-taken.de.txt", valid, "the variables .Product"},
		{"register.de.txt", "Subject\n\nText", "must contain {{.Link}}"},
		{"register.de.txt", "{{.Link}}\n\n{{.Link}}", "the subject must not contain"},
		{"register.de.txt", "Subject\nBcc: eve@example.org\n\n{{.Link}}", "the subject on one line"},
		{"register.de.txt", "Subject\rBcc: eve@example.org\n\n{{.Link}}", "the subject on one line"},
		{"register.de.txt", "Subject{{\"\\r\"}}Bcc: eve@example.org\n\n{{.Link}}", "control characters"},
		{"register.de.txt", valid + "Gr\xfc\xdfe", "line 3 is not valid UTF-8"},
		{"register.de.txt", "", "register.de.txt"},
	} {
		files := fstest.MapFS{tc.name: {Data: []byte(tc.content)}}
		_, err := NewTemplates(TemplatesConfig{Product: "Shop", Files: files})
		require.ErrorIs(t, err, event.ErrConfig, tc.content)
		assert.ErrorContains(t, err, tc.name+": ")
		assert.ErrorContains(t, err, tc.want)
	}

	for _, cfg := range []TemplatesConfig{
		{Product: "Shop\nBcc: eve@example.org"},
		{Product: "Shop", DefaultLanguage: "German"},
		{Product: "Shop", DefaultLanguage: "de", Files: folder("register.fr.txt")},
	} {
		_, err := NewTemplates(cfg)
		assert.ErrorIs(t, err, event.ErrConfig, "%+v", cfg)
	}
}
