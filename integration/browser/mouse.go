package browser

import "fmt"

// Hover moves the mouse over an element, to a share of its width.
func (b *Browser) Hover(selector string, share float64) {
	b.t.Helper()
	b.mouse("mouseMoved", selector, share)
}

// Drag drags the mouse across an element, between two shares of its width.
func (b *Browser) Drag(selector string, from, to float64) {
	b.t.Helper()
	b.mouse("mouseMoved", selector, from)
	b.mouse("mousePressed", selector, from)
	b.mouse("mouseMoved", selector, to)
	b.mouse("mouseReleased", selector, to)
}

func (b *Browser) mouse(action, selector string, share float64) {
	b.t.Helper()
	b.Await(fmt.Sprintf("$(%q)?.checkVisibility()", selector))
	box := fmt.Sprintf(`$(%[1]q).scrollIntoView({block: "nearest"}), $(%[1]q).getBoundingClientRect()`, selector)
	x := b.Eval(fmt.Sprintf("(r => r.left + %g * r.width)((%s))", share, box))
	y := b.Eval(fmt.Sprintf("(r => r.top + r.height / 2)((%s))", box))
	b.do("Input.dispatchMouseEvent", params{"type": action, "x": x, "y": y, "button": "left", "clickCount": 1})
}
