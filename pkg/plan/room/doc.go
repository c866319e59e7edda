// Package room finds the running pods that must go so that a pending pod fits.
package room
