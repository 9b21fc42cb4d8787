package frontend

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/moby/moby/client"
)

// printStartWarnings returns a hook that prints each Warning header once. The daemon sends these headers when it starts
// a container, because that response has no body. A command that has created a container has already printed them.
func printStartWarnings(w io.Writer) client.ResponseHook {
	var created atomic.Bool
	var printed sync.Map
	return func(r *http.Response) {
		if strings.HasSuffix(r.Request.URL.Path, "/containers/create") {
			created.Store(true)
		}
		for _, header := range r.Header.Values("Warning") {
			text, err := strconv.Unquote(strings.TrimPrefix(header, "299 - "))
			_, repeated := printed.LoadOrStore(text, true)
			if err == nil && !repeated && !created.Load() {
				fmt.Fprintln(w, "WARNING:", text)
			}
		}
	}
}
