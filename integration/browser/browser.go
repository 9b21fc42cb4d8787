// Package browser drives a headless Chromium for tests over the DevTools protocol.
package browser

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/go-rod/rod/lib/cdp"

	"github.com/muster/muster/integration/nodes"
)

// waitTimeout is the timeout of each call and each wait. It is generous because the browser shares two
// cores with several clusters.
const waitTimeout = 90 * time.Second

type params = map[string]any

// Browser is a Chromium with one tab. It accepts every certificate and every dialog. Console
// errors, including content policy violations, fail the test.
type Browser struct {
	t      testing.TB
	client *cdp.Client
	tab    string // the id of the DevTools session
}

// Start runs a browser in a network namespace until the test ends.
func Start(t testing.TB, in *nodes.Namespace) *Browser {
	t.Helper()
	// Wait until no address is tentative, because Chromium aborts its requests when the host gains an address.
	nodes.Eventually(t, "the link-local address", waitTimeout, func() error {
		addrs, err := in.Output(t.Context(), "ip", "address", "show", "tentative")
		if addrs != "" {
			return errors.New(addrs)
		}
		return err
	})
	home := t.TempDir()
	ctx, kill := context.WithCancel(context.Background())
	// Chromium runs in a PID namespace, so that its children exit with it.
	cmd := in.Command(ctx, "chromium", "--headless", "--no-sandbox", "--remote-debugging-pipe", "--user-data-dir="+home,
		"--ignore-certificate-errors", "--no-proxy-server", "--no-first-run", "--disable-gpu", "--disable-extensions",
		"--disable-background-networking", "--disable-component-update", "--disable-dev-shm-usage", "--no-startup-window")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "TMPDIR=."} // "." keeps socket paths short
	cmd.Dir = home
	b := &Browser{t: t}
	t.Cleanup(kill)
	conn, err := startPiped(cmd)
	b.must(err)
	b.client = cdp.New().Start(conn)
	var listening sync.WaitGroup
	listening.Go(b.listen)
	t.Cleanup(func() {
		kill()
		_ = cmd.Wait() // it was killed
		listening.Wait()
		conn.close()
	})
	var tab struct{ TargetID, SessionID string }
	b.must(b.call("Target.createTarget", params{"url": "about:blank"}, &tab))
	b.must(b.call("Target.attachToTarget", params{"targetId": tab.TargetID, "flatten": true}, &tab))
	b.tab = tab.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log", "Network"} {
		b.do(domain+".enable", params{})
	}
	b.do("Emulation.setFocusEmulationEnabled", params{"enabled": true})
	b.Screen(1280, 800, "light")
	return b
}

func (b *Browser) listen() {
	for e := range b.client.Event() {
		var message struct {
			Type  string
			Entry struct{ Level string }
		}
		_ = json.Unmarshal(e.Params, &message) // other events have other shapes
		switch {
		case e.Method == "Page.javascriptDialogOpening":
			// Accept the dialog in a goroutine, because this loop must stay free to deliver the response. If accepting
			// fails, the dialog stays open and the next call fails.
			go func() {
				_, _ = b.client.Call(b.t.Context(), e.SessionID, "Page.handleJavaScriptDialog", params{"accept": true})
			}()
		case e.Method == "Runtime.exceptionThrown", message.Type == "error", message.Entry.Level == "error":
			b.t.Errorf("error in the browser console: %s", e.Params)
		}
	}
}

func (b *Browser) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatalf("browser: %v", err)
	}
}

func (b *Browser) call(method string, with params, result any) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	answer, err := b.client.Call(ctx, b.tab, method, with)
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	return json.Unmarshal(answer, result)
}

func (b *Browser) do(method string, with params) {
	b.t.Helper()
	b.must(b.call(method, with, &struct{}{}))
}

func (b *Browser) eval(script string) (any, error) {
	var answer struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	err := b.call("Runtime.evaluate", params{"expression": script, "returnByValue": true, "awaitPromise": true, "includeCommandLineAPI": true}, &answer)
	if answer.ExceptionDetails != nil {
		err = fmt.Errorf("%s: %s", script, answer.ExceptionDetails)
	}
	return answer.Result.Value, err
}

// Eval returns the value of a script, in which $ and $$ select elements.
func (b *Browser) Eval(script string) any {
	b.t.Helper()
	value, err := b.eval(script)
	b.must(err)
	return value
}

// Await waits until a page has loaded and the JavaScript expression condition is true in it.
func (b *Browser) Await(condition string) {
	b.t.Helper()
	nodes.Eventually(b.t, condition, waitTimeout, func() error {
		page, err := b.eval(`document.readyState === "complete" && (` + condition + `) ? null : location + "\n" + document.body.innerText`)
		if page != nil {
			return fmt.Errorf("current page: %s", page)
		}
		return err
	})
}

// AwaitText waits until the text of an element matches a regular expression. Any run of
// white space in the text counts as one space.
func (b *Browser) AwaitText(selector, pattern string) {
	b.t.Helper()
	b.Await(fmt.Sprintf(`$$(%q).some(e => RegExp(%q).test(e.innerText.replace(/\s+/g, " ")))`, selector, pattern))
}

// Open loads a URL as if it was typed.
func (b *Browser) Open(address string) {
	b.t.Helper()
	b.Eval("window.left = true")
	b.do("Page.navigate", params{"url": address})
	b.Await("!window.left")
}

// Click waits for an element and clicks it.
func (b *Browser) Click(selector string) {
	b.t.Helper()
	b.Await(fmt.Sprintf("$(%q)?.checkVisibility()", selector))
	b.Eval(fmt.Sprintf("$(%q).click()", selector))
}

// Type presses keys; "\r" is Enter.
func (b *Browser) Type(keys string) {
	b.t.Helper()
	for _, key := range keys {
		press := params{"type": "keyDown", "key": string(key), "text": string(key)}
		if key == '\r' {
			press["key"], press["windowsVirtualKeyCode"] = "Enter", key
		}
		b.do("Input.dispatchKeyEvent", press)
		press["type"] = "keyUp"
		b.do("Input.dispatchKeyEvent", press)
	}
}

// Screen sets the window size in pixels and the system color scheme: "light" or "dark".
func (b *Browser) Screen(width, height int, colours string) {
	b.t.Helper()
	b.do("Emulation.setDeviceMetricsOverride", params{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false})
	b.do("Emulation.setEmulatedMedia", params{"features": []params{{"name": "prefers-color-scheme", "value": colours}}})
}

// DisableCache makes every later page load behave like a first visit.
func (b *Browser) DisableCache() {
	b.t.Helper()
	b.do("Network.setCacheDisabled", params{"cacheDisabled": true})
}

// Screenshots saves the page at three widths, light and dark, if the environment variable MUSTER_SCREENSHOTS
// names an output directory.
func (b *Browser) Screenshots(name string) {
	b.t.Helper()
	dir := os.Getenv("MUSTER_SCREENSHOTS")
	if dir == "" {
		return
	}
	for _, size := range [][2]int{{400, 800}, {2560, 1440}, {1280, 800}} {
		for _, colours := range []string{"dark", "light"} {
			b.Screen(size[0], size[1], colours)
			var png struct{ Data []byte }
			b.must(b.call("Page.captureScreenshot", params{"optimizeForSpeed": true}, &png))
			b.must(os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d-%s.png", name, size[0], colours)), png.Data, 0o644))
		}
	}
}
