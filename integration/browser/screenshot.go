package browser

import (
	"fmt"
	"os"
	"path/filepath"
)

// maxScreenshotHeight cuts off long lists, in pixels.
const maxScreenshotHeight = 1600

// ScreenshotDir returns the directory that the environment variable MUSTER_SCREENSHOTS names, or "".
func ScreenshotDir() string { return os.Getenv("MUSTER_SCREENSHOTS") }

// Screenshots saves the page at 400 and 1,280 pixels, dark and light, if there is a [ScreenshotDir].
func (b *Browser) Screenshots(name string) {
	b.t.Helper()
	if ScreenshotDir() == "" {
		return
	}
	for _, width := range []int{narrow, wide} {
		b.Screen(width, height, "light")
		pageHeight, _ := b.Eval("document.documentElement.scrollHeight").(float64)
		for _, colors := range []string{"dark", "light"} {
			b.Screen(width, min(int(pageHeight), maxScreenshotHeight), colors)
			b.Eval("new Promise(drawn => requestAnimationFrame(() => requestAnimationFrame(drawn)))") // charts follow the screen
			var png struct{ Data []byte }
			b.must(b.call("Page.captureScreenshot", params{"optimizeForSpeed": true}, &png))
			b.must(os.WriteFile(filepath.Join(ScreenshotDir(), fmt.Sprintf("%s-%d-%s.png", name, width, colors)), png.Data, 0o644))
		}
	}
	b.Screen(wide, height, "light")
}
