package browser

import (
	"bytes"
	"crypto/tls"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/html"

	"github.com/muster/muster/gateway/dashboard"
)

// Page is a response of the dashboard.
type Page struct {
	// Route is the pattern that matches the request, without the method, such as "/services/{name}".
	Route  string
	URL    string
	Status int
	Body   []byte
	// Document is nil if the body is not HTML.
	Document *html.Node
}

var nonLetters = regexp.MustCompile(`[^a-z]+`)

// Name returns the route in a form that suits files and metrics, such as "services-name".
func (p Page) Name() string {
	if p.Route == "/{$}" {
		return "overview"
	}
	return strings.Trim(nonLetters.ReplaceAllString(p.Route, "-"), "-")
}

// Site requests the dashboard's pages with the browser's session, but does not render them.
type Site struct {
	// Pages holds the crawled pages by route. Every GET route of the dashboard is a key.
	Pages map[string][]Page

	b      *Browser
	routes http.ServeMux
	client *http.Client
	header http.Header
}

// Crawl follows links from the start page, to at most perRoute URLs of each route. It fails the test if a link is
// broken or is not permitted.
func (b *Browser) Crawl(start string, perRoute int) *Site {
	b.t.Helper()
	s := b.newSite()
	defer s.client.CloseIdleConnections()
	first, err := url.Parse(start)
	b.must(err)
	linkedFrom, queued := map[string]string{start: ""}, map[string]int{}
	for queue := []*url.URL{first}; len(queue) > 0; queue = queue[1:] {
		p := s.Get(queue[0].String())
		if p.Status != http.StatusOK {
			b.t.Errorf("%s links to %s, which has the status %d: %.1000s", linkedFrom[p.URL], p.URL, p.Status, mainOf(p.Body))
			continue
		}
		s.Pages[p.Route] = append(s.Pages[p.Route], p)
		for _, link := range links(queue[0], p.Document) {
			// Each combination of route and parameter names has its own limit, so that the filtered variants of a page
			// do not use up the limit for other objects' pages.
			kind := s.route(link) + strings.Join(slices.Sorted(maps.Keys(link.Query())), "&")
			if _, seen := linkedFrom[link.String()]; !seen && queued[kind] < perRoute {
				linkedFrom[link.String()] = p.URL
				queued[kind]++
				queue = append(queue, link)
			}
		}
	}
	return s
}

func mainOf(body []byte) []byte { return body[max(bytes.Index(body, []byte("<main")), 0):] }

func (b *Browser) newSite() *Site {
	b.t.Helper()
	s := &Site{b: b, Pages: make(map[string][]Page), header: make(http.Header), client: &http.Client{
		Timeout: waitTimeout,
		// The dashboard's certificate is self-signed.
		Transport: &http.Transport{DialContext: b.in.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	}}
	for pattern := range dashboard.Permissions() {
		if route, ok := strings.CutPrefix(pattern, "GET "); ok {
			s.Pages[route] = nil
			s.routes.Handle(route, http.NotFoundHandler())
		}
	}
	var jar struct {
		Cookies []struct{ Name, Value string }
	}
	b.must(b.call("Network.getCookies", params{}, &jar))
	for _, c := range jar.Cookies {
		s.header.Add("Cookie", c.Name+"="+c.Value)
	}
	csrf, _ := b.Eval("localStorage.csrf").(string)
	s.header.Set("X-Csrf-Token", csrf)
	return s
}

func (s *Site) route(u *url.URL) string {
	_, pattern := s.routes.Handler(&http.Request{Method: http.MethodGet, URL: u})
	return pattern
}

// Get requests a URL.
func (s *Site) Get(address string) Page {
	s.b.t.Helper()
	request, err := http.NewRequestWithContext(s.b.t.Context(), http.MethodGet, address, http.NoBody)
	s.b.must(err)
	request.Header = s.header
	response, err := s.client.Do(request)
	s.b.must(err)
	defer response.Body.Close()
	p := Page{Route: s.route(request.URL), URL: address, Status: response.StatusCode}
	p.Body, err = io.ReadAll(response.Body)
	s.b.must(err)
	if strings.HasPrefix(response.Header.Get("Content-Type"), "text/html") {
		p.Document, err = html.Parse(bytes.NewReader(p.Body))
		s.b.must(err)
	}
	return p
}

// Largest returns the largest HTML page of each visited route, ordered by route.
func (s *Site) Largest() (pages []Page) {
	for _, route := range slices.Sorted(maps.Keys(s.Pages)) {
		if len(s.Pages[route]) == 0 {
			continue
		}
		if p := slices.MaxFunc(s.Pages[route], func(a, b Page) int { return len(a.Body) - len(b.Body) }); p.Document != nil {
			pages = append(pages, p)
		}
	}
	return pages
}

// links returns the same-host targets of a document's links and GET buttons.
func links(base *url.URL, document *html.Node) (targets []*url.URL) {
	if document == nil {
		return nil
	}
	for n := range document.Descendants() {
		target := ""
		switch {
		case n.Data == "a":
			target = Attribute(n, "href")
		case n.Data == "button" && !isInPostForm(n):
			target = Attribute(n, "formaction")
		}
		if u, err := base.Parse(target); err == nil && target != "" && u.Host == base.Host {
			u.Fragment = ""
			targets = append(targets, u)
		}
	}
	return targets
}

func isInPostForm(n *html.Node) bool {
	return slices.ContainsFunc(slices.Collect(n.Ancestors()), func(a *html.Node) bool { return Attribute(a, "method") == "post" })
}

// Attribute returns the value of an element's attribute, or "".
func Attribute(n *html.Node, name string) string {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}
