// Package install tests what a newcomer does: the README's install commands against a
// registry and a cluster, and the program apportion outside the checkout.
package install
