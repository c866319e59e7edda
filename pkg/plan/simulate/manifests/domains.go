package manifests

import (
	"fmt"

	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// addDomain adds a ComputeDomain, as the template that the operator creates for it.
func (o *Objects) addDomain(raw []byte, where, namespace string) error {
	var domain computedomain.Domain
	if err := decodeInto(raw, &domain); err != nil {
		return fmt.Errorf("%s: ComputeDomain: %w", where, err)
	}
	o.inNamespace(&domain, namespace)
	if err := o.register(&domain, domain.Kind, where); err != nil {
		return err
	}
	template := domain.Template()
	if template.Name == "" {
		return fmt.Errorf("%s: ComputeDomain %s names no template: set spec.channel.resourceClaimTemplate.name", where, domain.Name)
	}
	o.domainTemplates = append(o.domainTemplates, template)
	return o.register(template, "the template of a ComputeDomain,", where)
}

// HasComputeDomains says whether any was read.
func (o *Objects) HasComputeDomains() bool { return len(o.domainTemplates) > 0 }
