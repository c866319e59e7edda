package model

import (
	"fmt"
	"path"
)

// Unplanned is an object that asks for devices, and whose pods are not in a plan because they cannot
// be predicted.
type Unplanned struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
	// Reason says why, and what to do about it.
	Reason string `json:"reason"`
}

// String names the object and the reason in one line.
func (u Unplanned) String() string {
	return fmt.Sprintf("NOT PLANNED: %s %s: %s", u.Kind, path.Join(u.Namespace, u.Name), u.Reason)
}
