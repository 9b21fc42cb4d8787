// Package lease tracks which nodes are alive and the highest index that every live node has applied. It is pure:
// methods take the time as an argument and modify only the leases. Callers must synchronize access.
package lease
