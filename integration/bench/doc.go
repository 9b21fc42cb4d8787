// Package bench measures muster's published performance figures on real nodes. It compares them with a
// baseline, such as plain containerd or scp, in the same run. `make bench` runs the benchmarks. Slow results
// do not fail them.
package bench
