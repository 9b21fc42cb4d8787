package browser

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
)

// LoadAxe enables axe-core in CheckPage. If axe-core is not installed, a subtest reports that.
func (b *Browser) LoadAxe(t *testing.T) {
	t.Helper()
	t.Run("axe-core", func(t *testing.T) {
		script, err := os.ReadFile(needs.Cached(t, "axe-core/axe.min.js"))
		if err != nil {
			t.Fatal(err)
		}
		b.axe = string(script)
	})
}

// CheckPage fails the test if the current page overflows a narrow screen. It also fails if the Tab key skips a control
// or axe-core reports a violation. These two checks cover only the element that scope selects. CheckPage expands
// details elements and pauses live updates.
func (b *Browser) CheckPage(scope string) {
	b.t.Helper()
	b.Eval(`$$("details").forEach(e => e.open = true); if ($("#live")?.textContent != "paused") $("#live")?.click()`)
	b.expectNone("ignores its pause button", `$$("#live").map(e => e.textContent).filter(state => state != "paused")`)
	if b.axe != "" {
		b.Eval(b.axe + "\n;0")
	}
	b.Screen(narrow, height, "dark")
	b.expectNone("overflows at 400 pixels", `new Promise(requestAnimationFrame).then(() =>
		document.documentElement.scrollWidth <= innerWidth ? [] :
		$$("body *").filter(e => e.getBoundingClientRect().right > innerWidth && !e.parentElement.closest(".panel"))
			.map(e => e.cloneNode().outerHTML).concat("the document"))`)
	b.Eval(hideRepeatedRows)
	const themeRules = `runOnly: ["color-contrast", "link-in-text-block", "scrollable-region-focusable"]`
	b.runAxe("narrow and dark", scope, themeRules)
	if scope == "body" { // also check a wide screen, because a narrow screen hides the navigation
		b.Screen(wide, height, "dark")
		b.runAxe("dark", scope, themeRules)
	}
	b.Screen(wide, height, "light")
	b.runAxe("light", scope, "")
	b.checkTabOrder(scope)
	b.Eval(`repeated.forEach(e => e.hidden = false)`)
}

// hideRepeatedRows hides the rows whose elements and classes equal those of an earlier row. Checking these rows would
// take time and find nothing new.
const hideRepeatedRows = `{
	const shapes = new Set();
	window.repeated = $$("tbody tr, .log p").filter(row => {
		const shape = [row, ...row.querySelectorAll("*")].map(e => e.tagName + e.getAttribute("class")).join();
		return shapes.has(shape) || !shapes.add(shape);
	});
	repeated.forEach(e => e.hidden = true);
}`

// runAxe runs axe-core. Without options, it applies the rules of WCAG 2.1 A and AA and its best practices.
func (b *Browser) runAxe(variant, scope, options string) {
	b.t.Helper()
	if b.axe == "" {
		return
	}
	// Run axe-core on the whole document and exclude the parts outside scope, because some rules need the whole page.
	b.expectNone("is not accessible ("+variant+")", fmt.Sprintf(`axe.run(
		{exclude: $$("body > *").filter(e => !e.contains($(%[1]q)) && !$(%[1]q).contains(e))},
		{preload: false, resultTypes: ["violations"], %s},
	).then(r => r.violations.map(v => v.id + ": " + v.nodes[0].html.slice(0, 200) + "\n" + v.nodes[0].failureSummary))`, scope, options))
}

// checkTabOrder presses Tab until every control has had the focus. The links that represent a node's tasks are exempt,
// because a page can have thousands of them. Keyboard users find the same links on that node's own page.
func (b *Browser) checkTabOrder(scope string) {
	b.t.Helper()
	b.Eval(fmt.Sprintf(`{
		const scope = $(%q);
		window.unreached = new Set($$("a[href]:not(.placed a), button, input, select, textarea, summary", scope)
			.filter(e => e.checkVisibility({visibilityProperty: true}) && !e.matches(":disabled, [type=radio]:not(:checked)")));
		scope.tabIndex = -1;
		scope.focus();
		addEventListener("focusin", e => unreached.delete(e.target));
	}`, scope))
	// Scrolling panels and the parts of a date field are additional tab stops.
	const spareStops = 20
	for spare := spareStops; spare > 0; spare-- {
		left, _ := b.Eval("unreached.size").(float64)
		if left == 0 {
			return
		}
		b.Type(strings.Repeat("\t", int(left)))
	}
	b.expectNone("has controls that Tab does not reach", "[...unreached].map(e => e.outerHTML)")
}

// expectNone fails the test if the script returns a list that is not empty.
func (b *Browser) expectNone(problem, script string) {
	b.t.Helper()
	if found, ok := b.Eval(script).([]any); !ok || len(found) > 0 {
		b.t.Errorf("%s %s: %v", b.Eval("location.pathname + location.search"), problem, found[:min(len(found), 5)])
	}
}
