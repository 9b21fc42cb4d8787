package bench

import (
	"bytes"
	"fmt"
	"html"
	"time"
)

// result holds the median times of one phase on muster and on Swarm.
type result struct {
	phase, title string
	ours, theirs time.Duration
}

func (r result) speedup() float64 { return r.theirs.Seconds() / r.ours.Seconds() }

func formatTime(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}

// plot draws a pair of bars for each result, as SVG.
func plot(results []result) []byte {
	const top, rowHeight, left, longest = 44, 56, 200, 380
	var svg bytes.Buffer
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" width="700" height="%d" font-family="sans-serif" font-size="13">
<rect width="100%%" height="100%%" fill="white"/>
<text x="12" y="24">Median time; shorter is better. Each pair of bars has its own scale.</text>
`, top+rowHeight*len(results))
	text := func(x, y int, s string) {
		fmt.Fprintf(&svg, `<text x="%d" y="%d">%s</text>`+"\n", x, y+14, html.EscapeString(s))
	}
	for i, r := range results {
		bar := func(y int, label, name, color string, took time.Duration) {
			width := int(longest * took / max(r.ours, r.theirs))
			text(12, y, label)
			fmt.Fprintf(&svg, `<rect x="%d" y="%d" width="%d" height="18" fill="%s"/>`+"\n", left, y, width, color)
			text(left+width+6, y, name+" "+formatTime(took))
		}
		y := top + i*rowHeight
		bar(y, r.title, "muster", "#0969da", r.ours)
		bar(y+20, fmt.Sprintf("%.1f× Swarm's speed", r.speedup()), "Swarm", "#8c959f", r.theirs)
	}
	svg.WriteString("</svg>\n")
	return svg.Bytes()
}
