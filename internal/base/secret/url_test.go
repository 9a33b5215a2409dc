package secret

import "testing"

func TestRedactURL(t *testing.T) {
	for url, want := range map[string]string{
		"http://es:9200/path":               "http://es:9200/path",
		"http://u:hunter2@es:9200":          "http://***@es:9200",
		"http://u:a@hunter2@es:9200":        "http://***@es:9200",
		"http://u:1/hunter2@es:9200":        "http://***@es:9200",
		"http://u:a%zz hunter2@es:9200":     "http://***@es:9200",
		"http://u:1#hunter2@es:9200":        "http://***",
		"http://es/?key=a@hunter2":          "http://***",
		"http://es/?key=hunter2":            "http://es/?***",
		"u:hunter2@smtp:587":                "***@smtp:587",
		"host=db password='a hunter2' x=y":  "host=db password=***",
		"host=db password=a@hunter2 port=1": "***",
	} {
		if got := RedactURL(url); got != want {
			t.Errorf("RedactURL(%q) = %q, want %q", url, got, want)
		}
	}
}

func TestRedactURLs(t *testing.T) {
	got := RedactURLs(`Post "https://idp/token?client_secret=hunter2": dial tcp: refused`)
	if want := `Post "https://idp/token?***": dial tcp: refused`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
