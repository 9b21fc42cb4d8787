package dashboard

import (
	"fmt"

	"github.com/muster/muster/integration/browser"
)

// hasColor is a condition for a chart's ID and a variable of the style sheet. It is true if the chart's canvas has an
// opaque pixel of that color.
const hasColor = `(() => {
	const canvas = $("#chart-%s canvas"), probe = document.body.appendChild(document.createElement("i"));
	probe.style.color = "var(%s)";
	const want = getComputedStyle(probe).color.match(/\d+/g);
	probe.remove();
	const pixels = canvas?.width ? canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data : [];
	return pixels.some((alpha, i) => i %% 4 == 3 && alpha > 200 && want.every((value, c) => Math.abs(pixels[i - 3 + c] - value) < 3));
})()`

// checkCharts opens the charts of a stack that was deployed, broken and rolled back.
func checkCharts(b *browser.Browser, home, stack string) {
	awaitDrawing := func() {
		for _, color := range []string{"--series1", "--text", "--red"} { // the topmost line, a deploy and an error
			b.Await(fmt.Sprintf(hasColor, "Memory", color))
		}
	}
	b.Open(home + "/stacks/" + stack + "/stats")
	b.AwaitText("#chart-Memory figcaption", stack+"_front") // the first minute has been recorded
	b.AwaitText("#marks", "rollback stack "+stack)
	awaitDrawing()
	b.Screenshots(stack + "-charts")

	// The charts follow the theme and the width, and a live update keeps them.
	b.Screen(400, 800, "dark")
	awaitDrawing()
	b.Await(`$("#chart-Memory canvas").clientWidth < 400`)
	b.Screen(1280, 800, "light")
	b.Eval(`window.plot = $("#chart-Memory .plot"); window.axis = $("#charts").dataset.axis`)
	b.Await(`$("#charts").dataset.axis != axis && plot.isConnected && plot.children.length == 1`)
	awaitDrawing()

	// A mark's text stays text in the tooltip.
	b.Click("#live")
	b.Eval(fmt.Sprintf(`{
		const axis = JSON.parse($("#charts").dataset.axis);
		axis.marks.push({shape: "warning", start: axis.range[0], end: axis.range[1], label: %q});
		$("#charts").dataset.axis = JSON.stringify(axis);
		dispatchEvent(new Event("rendered"));
	}`, injected))
	b.Hover("#chart-Memory .u-over", 0.99)
	b.AwaitText("#chart-Memory .tooltip", "<img id=injected>")
	b.Await(`!$("#injected") && performance.getEntriesByType("resource").every(e => e.name.startsWith(location.origin))`)

	b.Drag("#chart-Memory .u-over", 0.6, 0.999)
	b.AwaitText("#period", "UTC")
	b.Await(`location.search.includes("since=")`)
	b.Click(`.ranges [href$="7d"]`)
	b.AwaitText(".ranges [aria-current]", "Week")
	b.Await(fmt.Sprintf(hasColor, "Memory", "--series1"))
}
