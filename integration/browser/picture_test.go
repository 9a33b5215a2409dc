package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// TestPicturesOfTheDocs writes two pictures to CQRSFLOW_SCREENSHOTS: console.png, the overview of the sample shop under
// load, and stream.png, the page of an order.
func TestPicturesOfTheDocs(t *testing.T) {
	dir := os.Getenv("CQRSFLOW_SCREENSHOTS")
	if os.Getenv("CQRSFLOW_BROWSER") == "" || dir == "" {
		t.Skip("CQRSFLOW_BROWSER or CQRSFLOW_SCREENSHOTS is not set")
	}

	s := start(t)
	b := open(t, s)
	b.login()
	b.look(1280, "light")
	b.do(chromedp.EmulateViewport(1280, 756), chromedp.Navigate(b.url+"/console/"))

	// The rates cover ten seconds. The page updates itself meanwhile.
	end := time.Now().Add(15 * time.Second)
	for i := 0; time.Now().Before(end); i++ {
		order := fmt.Sprintf("orders/o-%d/", i)
		s.send(order+"place", fmt.Sprintf(`{"customer":"c-%d","lines":[%s]}`, i%20, line), 200)
		s.send(order+"pay", "{}", 200)
	}

	b.until(`document.getElementById("main").innerText.includes("Everything is up to date.")`)
	lanes := value[string](b, `[...document.querySelectorAll(".lane h2")].slice(0, 2).map((h) => h.id).join()`)
	if want := "lane-order,lane-customer"; lanes != want {
		t.Errorf("the picture begins with %s, want %s", lanes, want)
	}

	save := func(name string) {
		picture, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		if err != nil {
			t.Fatal(err)
		}

		if err := os.WriteFile(filepath.Join(dir, name), picture, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save("console.png")

	s.send("orders/o-4711/place", `{"customer":"ada","lines":[`+line+`]}`, 200)
	s.send("orders/o-4711/ship", "{}", 409)
	s.send("orders/o-4711/pay", "{}", 200)
	s.send("orders/o-4711/ship", "{}", 200)
	b.do(chromedp.EmulateViewport(1280, 760), chromedp.Navigate(b.url+"/console/streams/order/o-4711"))
	b.until(`document.getElementById("main").innerText.includes("is not paid")`)
	save("stream.png")
}
