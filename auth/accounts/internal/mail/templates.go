package mail

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"slices"
	"strings"
	"text/template"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

//go:embed templates/*.txt
var builtInFiles embed.FS

// builtInLanguage is the language of the built-in templates.
const builtInLanguage = "en"

// TemplatesConfig selects the texts of the mails.
type TemplatesConfig struct {
	// Product is the name of the service. Required.
	Product string
	// Files has the application's templates, which are named <kind>.<language>.txt. Each is a text/template whose
	// result is the subject, an empty line and the text. Nil means that there are only the built-in templates.
	Files fs.FS
	// DefaultLanguage applies to recipients whose language is unknown or has no template. The default is "en".
	DefaultLanguage string
}

// Templates composes the mails. It is safe for concurrent use.
type Templates struct {
	product         string
	defaultLanguage string
	// languages are the built-in language and the languages of the application's templates, sorted.
	languages []string
	// custom are the application's templates, by kind and language.
	custom  map[Kind]map[string]*template.Template
	builtIn map[Kind]map[string]*template.Template
}

// Recipient is the person to whom a mail is sent.
type Recipient struct {
	// Address has no name, such as ada@example.org.
	Address string
	// Language is a BCP 47 tag, or "" if the language is unknown.
	Language string
}

// NewTemplates reads the templates and executes each of them once, so that a faulty template cannot lose a mail later.
// The error names all faulty files, and wraps event.ErrConfig.
func NewTemplates(cfg TemplatesConfig) (*Templates, error) {
	defaultLanguage, ok := ParseLanguage(cmp.Or(cfg.DefaultLanguage, builtInLanguage))
	if !ok {
		return nil, fmt.Errorf("%w: the default language is %q; it must be a language tag such as de or pt-BR",
			event.ErrConfig, cfg.DefaultLanguage)
	}

	builtIn, err := fs.Sub(builtInFiles, "templates")
	if err != nil {
		return nil, err
	}

	t := &Templates{product: cfg.Product, defaultLanguage: defaultLanguage}
	if t.builtIn, err = t.readFolder(builtIn); err != nil {
		return nil, fmt.Errorf("%w: the name of the product does not fit into the mails: %w", event.ErrConfig, err)
	}

	if cfg.Files != nil {
		if t.custom, err = t.readFolder(cfg.Files); err != nil {
			return nil, fmt.Errorf("%w: %w", event.ErrConfig, err)
		}
	}

	languages := map[string]bool{builtInLanguage: true}
	for _, byLanguage := range t.custom {
		for name := range byLanguage {
			languages[name] = true
		}
	}

	if !languages[defaultLanguage] {
		return nil, fmt.Errorf("%w: the default language %s has no templates, such as %s",
			event.ErrConfig, defaultLanguage, fileName(Register, defaultLanguage))
	}

	t.languages = slices.Sorted(maps.Keys(languages))
	return t, nil
}

func fileName(kind Kind, language string) string { return string(kind) + "." + language + ".txt" }

// readFolder returns the templates in a folder, by kind and language.
func (t *Templates) readFolder(folder fs.FS) (map[Kind]map[string]*template.Template, error) {
	entries, err := fs.ReadDir(folder, ".")
	if err != nil {
		return nil, err
	}

	templates := map[Kind]map[string]*template.Template{}
	for _, kind := range kinds {
		templates[kind] = map[string]*template.Template{}
	}

	var errs []error
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") { // A mounted ConfigMap has hidden entries, such as "..data".
			continue
		}

		kind, language, err := parseFileName(entry.Name())
		if err == nil {
			templates[kind][language], err = t.readFile(folder, entry.Name(), kind)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", entry.Name(), err))
		}
	}

	return templates, errors.Join(errs...)
}

// parseFileName splits a name such as "register.de.txt".
func parseFileName(name string) (Kind, string, error) {
	parts := strings.Split(name, ".")
	if len(parts) != 3 || parts[2] != "txt" {
		return "", "", errors.New("the name must be <mail>.<language>.txt, such as register.de.txt")
	}

	kind := Kind(parts[0])
	if !slices.Contains(kinds, kind) {
		return "", "", fmt.Errorf("there is no mail %q; there are %v", kind, kinds)
	}

	language, ok := ParseLanguage(parts[1])
	switch {
	case !ok:
		return "", "", fmt.Errorf("%q is not a language tag such as de or pt-BR", parts[1])
	case language != parts[1]: // Otherwise, two files could have the same language.
		return "", "", fmt.Errorf("the name must be %s", fileName(kind, language))
	}

	return kind, language, nil
}

// readFile parses a template, and checks its result.
func (t *Templates) readFile(folder fs.FS, name string, kind Kind) (*template.Template, error) {
	file, err := folder.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // the file is only read

	text, err := textfile.ReadAll(file, bounded.MaxConfigFile)
	if err != nil {
		return nil, err
	}

	parsed, err := template.New(name).Option("missingkey=error").Parse(string(text))
	if err != nil {
		return nil, err
	}

	_, err = t.execute(parsed, kind, "https://shop.example/account#token=sample")
	return parsed, err
}

// execute returns the subject and the text of a mail.
func (t *Templates) execute(source *template.Template, kind Kind, link string) (Message, error) {
	variables := kind.variables(t.product, link)
	var result strings.Builder
	if err := source.Execute(&result, variables); err != nil {
		names := slices.Sorted(maps.Keys(variables))
		return Message{}, fmt.Errorf("%w; this mail has the variables .%s", err, strings.Join(names, ", ."))
	}

	subject, text, _ := strings.Cut(result.String(), "\n\n")
	switch {
	case strings.Contains(subject, "\n") || strings.TrimSpace(text) == "":
		return Message{}, errors.New("it must consist of the subject on one line, an empty line, and the text")
	case kind.hasLink() && strings.Contains(subject, link):
		return Message{}, errors.New("the subject must not contain {{.Link}}, because mail servers log subjects")
	case kind.hasLink() && !strings.Contains(text, link):
		return Message{}, errors.New("the text must contain {{.Link}}")
	}

	message := Message{Subject: subject, Text: secret.Of(text)}
	return message, message.checkContent()
}

// Missing returns the names of the files that would complete the application's languages. Until they exist, these mails
// are sent in another language.
func (t *Templates) Missing() []string {
	var missing []string
	for _, language := range t.languages {
		for _, kind := range kinds {
			_, used := t.find(kind, language)
			if _, isVariant := closestLanguage([]string{used}, language); !isVariant {
				missing = append(missing, fileName(kind, language))
			}
		}
	}

	return missing
}

// find returns the template for a recipient's language, and the language of that template. If there is none, it tries
// the default language, and finally returns the built-in template.
func (t *Templates) find(kind Kind, wanted string) (*template.Template, string) {
	available := map[string]*template.Template{}
	maps.Copy(available, t.custom[kind])
	// The application's text in any variant of English replaces the built-in text.
	if _, isReplaced := closestLanguage(slices.Sorted(maps.Keys(available)), builtInLanguage); !isReplaced {
		maps.Copy(available, t.builtIn[kind])
	}

	languages := slices.Sorted(maps.Keys(available))
	for _, candidate := range []string{wanted, t.defaultLanguage} {
		if language, found := closestLanguage(languages, candidate); found {
			return available[language], language
		}
	}

	return t.builtIn[kind][builtInLanguage], builtInLanguage
}

// Notice returns a mail of a kind that has no link. Errors wrap event.ErrInvalid.
func (t *Templates) Notice(kind Kind, to Recipient) (Message, error) {
	return t.WithLink(kind, to, secret.Of(""))
}

// WithLink returns a mail with a link that grants access. Errors wrap event.ErrInvalid, and do not quote the link.
func (t *Templates) WithLink(kind Kind, to Recipient, link secret.Text) (Message, error) {
	if kind.hasLink() && !isValidLink(link.Reveal()) {
		return Message{}, fmt.Errorf("%w: the link of a mail must be a URL with a host", event.ErrInvalid)
	}

	source, language := t.find(kind, to.Language)
	message, err := t.execute(source, kind, link.Reveal())
	if err != nil {
		return Message{}, fmt.Errorf("%w: mail template %s: %w", event.ErrInvalid, source.Name(), err)
	}

	message.To = to.Address
	message.Language = language
	return message, nil
}

// isValidLink reports whether link is an HTTP or HTTPS URL that can be put into a mail without escaping.
func isValidLink(link string) bool {
	u, err := url.Parse(link)
	if err != nil {
		return false
	}

	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Host != "" && !strings.ContainsAny(link, " \r\n\t<>")
}
