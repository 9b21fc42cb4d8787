package mend

import (
	"os"
	"os/exec"
	"testing"
)

func TestTree(t *testing.T) {
	const (
		layers = `mkdir outside fresh fresh/d fresh/e; echo kept >outside/f; cd fresh
			echo data >d/f; echo intact >e/intact; ln -s d/f link; mkfifo fifo; cp -a . ../layer`
		list = `find layer outside -printf '%p %M %l\n' | sort; cat layer/d/f outside/f; ls -i layer/e/intact`
	)
	for damage, want := range map[string]int{
		"true":                        0,
		": >d/f":                      1,
		"echo date >d/f":              1,
		"chmod +x d/f":                1,
		"chmod 2711 e":                1,
		"chmod 711 d; : >d/f":         2,
		"rm -r d fifo":                2,
		"ln -sf intact link":          1,
		"mkdir -p extra/deep":         1,
		"rm d/f; mkdir -p d/f/g":      1,
		"rm -r d; ln -s ../outside d": 1,
	} {
		t.Run(damage, func(t *testing.T) {
			t.Chdir(t.TempDir())
			shell(t, layers)
			before := shell(t, list)
			shell(t, "cd layer; "+damage)
			if got, err := Tree("layer", "fresh"); got != want || err != nil {
				t.Errorf("Tree = %d, %v, want %d", got, err, want)
			}
			if after := shell(t, list); after != before {
				t.Errorf("after the repair:\n%swant:\n%s", after, before)
			}
		})
	}
}

func shell(t *testing.T, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	return string(out)
}
