package harness

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime/quotedprintable"
	"net/http"
	"net/mail"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/pquerna/otp/totp"
)

// User is a user with an e-mail address and a password, and an HTTP client without cookies.
type User struct {
	Email, Password, Name string
	// API is the base URL of the server, Outbox the folder of the mails.
	API    string
	Outbox string
	// From is the client's address, as a proxy would report it. If empty, it is this host's.
	From string
	// Access and Refresh are their tokens, Seed their second factor.
	Access, Refresh string
	Seed            string
}

// Request sends a request. The body is encoded as JSON; nil sends none.
func (p *User) Request(t testing.TB, method, path string, body any) Response {
	t.Helper()
	a, err := p.TryRequest(t, method, path, body)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}

	return a
}

// TryRequest is like Ask, but returns an error, for goroutines, which may not end the test.
func (p *User) TryRequest(t testing.TB, method, path string, body any) (Response, error) {
	text := ""
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return Response{}, err
		}

		text = string(b)
	}

	headers := []string{"User-Agent: Harness/1"}
	if p.Access != "" {
		headers = append(headers, "Authorization: Bearer "+p.Access)
	}
	if p.From != "" {
		headers = append(headers, "X-Forwarded-For: "+p.From)
	}

	return Request(t.Context(), method, p.API+path, text, headers...)
}

// Must is like Ask, but fails unless the answer has the status. It decodes the answer if into is not nil.
func (p *User) Must(t testing.TB, status int, method, path string, body, into any) Response {
	t.Helper()
	a := p.Request(t, method, path, body)
	if a.Status != status {
		t.Fatalf("%s %s: want %d: %s", method, path, status, a)
	}
	if into != nil {
		a.Decode(t, into)
	}

	return a
}

// Object is a JSON object.
type Object = map[string]any

// Tokens is the answer to a login. If a second factor is needed, it only has a challenge.
type Tokens struct {
	AccessToken, RefreshToken, Challenge string
}

// StoreTokens stores the tokens for later requests.
func (p *User) StoreTokens(got Tokens) {
	p.Access = got.AccessToken
	p.Refresh = got.RefreshToken
}

// Credentials returns the body of a login.
func (p *User) Credentials() Object { return Object{"email": p.Email, "password": p.Password} }

// Register registers the person. It returns the token from the mail.
func (p *User) Register(t testing.TB) (confirmation string) {
	t.Helper()
	p.Must(t, http.StatusAccepted, http.MethodPost, "/v1/auth/register", Object{"email": p.Email}, nil)
	confirmation = p.MailToken(t)
	p.Must(t, http.StatusNoContent, http.MethodPost, "/v1/auth/confirm", Object{
		"token":    confirmation,
		"password": p.Password,
		"name":     p.Name,
	}, nil)
	return confirmation
}

// Login logs in, and retries while a server does not answer.
func (p *User) Login(t testing.TB) (got Tokens) {
	t.Helper()
	p.Access = ""
	Eventually(t, Timeout, p.Email+" logs in", func() error {
		a, err := p.TryRequest(t, http.MethodPost, "/v1/auth/login", p.Credentials())
		switch {
		case err != nil:
			return err
		case a.Status != http.StatusOK:
			return fmt.Errorf("%s", a)
		}

		return json.Unmarshal(a.Body, &got)
	})
	p.StoreTokens(got)
	return got
}

// Enrol sets up the second factor and returns the recovery codes.
func (p *User) Enrol(t testing.TB) (recovery []string) {
	t.Helper()
	var made struct{ Secret string }
	p.Must(t, http.StatusOK, http.MethodPost, "/v1/auth/mfa/totp", nil, &made)
	p.Seed = made.Secret
	var got struct{ RecoveryCodes []string }
	p.Must(t, http.StatusOK, http.MethodPost, "/v1/auth/mfa/totp/activate", Object{"code": p.code(time.Now())}, &got)
	return got.RecoveryCodes
}

// NextCode returns the next period's code, which has not been used yet. Servers accept it, in case a clock is ahead.
func (p *User) NextCode() string { return p.code(time.Now().Add(30 * time.Second)) }

var inLink = regexp.MustCompile(`#token=(\S+)`)

// MailToken waits for a mail to the person, removes it from the outbox, and returns the token in it.
func (p *User) MailToken(t testing.TB) (text string) {
	t.Helper()
	Eventually(t, Timeout, "a mail to "+p.Email, func() error {
		files, err := filepath.Glob(filepath.Join(p.Outbox, "*.eml"))
		if err != nil {
			return err
		}

		slices.Sort(files)
		for _, file := range files {
			raw, err := os.ReadFile(file)
			if err != nil {
				return err
			}

			m, err := mail.ReadMessage(bytes.NewReader(raw))
			if err != nil {
				return err
			}

			if to, err := m.Header.AddressList("To"); err != nil || to[0].Address != p.Email {
				continue
			}

			body, err := io.ReadAll(quotedprintable.NewReader(m.Body))
			if err != nil {
				return err
			}

			found := inLink.FindSubmatch(body)
			if found == nil {
				return fmt.Errorf("the mail has no token: %s", body)
			}

			text = string(found[1])
			return os.Remove(file)
		}

		return errors.New("none")
	})
	return text
}

func (p *User) code(at time.Time) string {
	code, _ := totp.GenerateCode(p.Seed, at) // with an invalid seed, the server refuses the empty code
	return code
}
