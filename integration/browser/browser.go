// Package browser drives a headless Chromium for tests over the DevTools protocol.
package browser

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-rod/rod/lib/cdp"

	"github.com/muster/muster/integration/nodes"
)

// waitTimeout is the timeout of each call and each wait. It is generous because the browser shares two
// cores with several clusters.
const waitTimeout = 90 * time.Second

// The sizes of the window in pixels.
const narrow, wide, height = 400, 1280, 800

type params = map[string]any

// Browser is a Chromium with one tab. It accepts every certificate. Console errors, including content policy
// violations, and native dialogs such as alert() fail the test.
type Browser struct {
	t      testing.TB
	in     *nodes.Namespace
	client *cdp.Client
	tab    string // the id of the DevTools session
	axe    string // the source of axe-core; empty if it is not loaded
	// httpErrors is the number of expected responses with an error status that have not arrived yet.
	httpErrors atomic.Int32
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
		"--disable-background-networking", "--disable-component-update", "--disable-dev-shm-usage", "--no-startup-window",
		"--disable-smooth-scrolling")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "TMPDIR=."} // "." keeps socket paths short
	cmd.Dir = home
	b := &Browser{t: t, in: in}
	t.Cleanup(kill)
	conn, err := startPiped(cmd)
	b.must(err)
	b.client = cdp.New().Start(conn)
	var listening sync.WaitGroup
	test := t.Context()
	listening.Go(func() { b.listen(test) })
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
	b.Screen(wide, height, "light")
	return b
}

func (b *Browser) listen(test context.Context) {
	for e := range b.client.Event() {
		var message struct {
			Type  string
			Entry struct{ Level, Source string }
		}
		_ = json.Unmarshal(e.Params, &message) // other events have other shapes
		switch {
		case e.Method == "Page.javascriptDialogOpening":
			b.t.Errorf("the page opened a native dialog: %s", e.Params)
		case message.Entry.Source == "network" && test.Err() != nil:
			// Ignore network errors after the test, because its cleanup may stop a server before the browser.
		case message.Entry.Level == "error" && message.Entry.Source == "network" && b.httpErrors.Load() > 0:
			b.httpErrors.Add(-1)
		case e.Method == "Runtime.exceptionThrown", message.Type == "error", message.Entry.Level == "error":
			b.t.Errorf("error in the browser console: %s", e.Params)
		}
	}
}

// ExpectHTTPError permits one response with an error status, which Chromium logs as a console error.
func (b *Browser) ExpectHTTPError() { b.httpErrors.Add(1) }

func (b *Browser) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatalf("browser: %v", err)
	}
}

func (b *Browser) call(method string, with params, result any) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	resp, err := b.client.Call(ctx, b.tab, method, with)
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	return json.Unmarshal(resp, result)
}

func (b *Browser) do(method string, with params) {
	b.t.Helper()
	b.must(b.call(method, with, &struct{}{}))
}

func (b *Browser) eval(script string) (any, error) {
	var result struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	err := b.call("Runtime.evaluate", params{"expression": script, "returnByValue": true, "awaitPromise": true, "includeCommandLineAPI": true}, &result)
	if result.ExceptionDetails != nil {
		err = fmt.Errorf("%.300s: %s", script, result.ExceptionDetails)
	}
	return result.Result.Value, err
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
		page, err := b.eval(`document.readyState === "complete" && (` + condition + `) ? null : location + "\n" + ($("main") ?? document.body).innerText + "\n" + ($("#toast")?.textContent ?? "")`)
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

// AwaitContent waits until a page has replaced its placeholders and drawn its charts, and a live page has received its
// first update.
func (b *Browser) AwaitContent() {
	b.t.Helper()
	b.Await(`!$("main script[src$='/verify.js']") && ($("#live")?.textContent ?? "live") == "live" && !$(".plot:empty")`)
}

// Open loads a URL as if it was typed.
func (b *Browser) Open(address string) {
	b.t.Helper()
	b.Eval("window.left = true")
	b.do("Page.navigate", params{"url": address})
	// Wait for the load event instead of polling, because each poll forces a layout and so delays the page. Ignore the
	// error, which occurs if the page navigates again.
	_, _ = b.eval(`window.left || document.readyState === "complete" || new Promise(loaded => addEventListener("load", () => loaded()))`)
	b.Await("!window.left")
}

// Click waits for an element and clicks it.
func (b *Browser) Click(selector string) {
	b.t.Helper()
	b.Await(fmt.Sprintf("$(%q)?.checkVisibility()", selector))
	b.Eval(fmt.Sprintf("$(%[1]q).focus(); $(%[1]q).click()", selector))
}

// Fill replaces the text of a field, as pasting would.
func (b *Browser) Fill(selector, text string) {
	b.t.Helper()
	b.Await(fmt.Sprintf("$(%q)?.checkVisibility()", selector))
	b.Eval(fmt.Sprintf("$(%[1]q).focus(); $(%[1]q).select()", selector))
	b.do("Input.insertText", params{"text": text})
}

var keyNames = map[rune]string{'\r': "Enter", '\t': "Tab", '\x1b': "Escape"}

// Type presses keys; "\r" is Enter, "\t" is Tab and "\x1b" is Escape.
func (b *Browser) Type(keys string) {
	b.t.Helper()
	for _, key := range keys {
		press := params{"type": "keyDown", "key": string(key), "text": string(key)}
		if name, ok := keyNames[key]; ok {
			press["key"], press["windowsVirtualKeyCode"] = name, key
		}
		b.do("Input.dispatchKeyEvent", press)
		// Skip the key release for Tab. The release has no effect, and CheckPage presses Tab thousands of times.
		if key != '\t' {
			press["type"] = "keyUp"
			b.do("Input.dispatchKeyEvent", press)
		}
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
