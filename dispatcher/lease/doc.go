// Package lease tracks which nodes are alive and which index all of them have applied. It is pure:
// methods take the time as an argument and modify only the leases. Callers must synchronize access.
package lease
