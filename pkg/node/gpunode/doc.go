// Package gpunode works out what a node's kubelet plugin says in its GPUNode, and reads and writes
// that object. [Status] is pure.
package gpunode
