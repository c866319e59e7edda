# A p4d.24xlarge in the form of "apportion templates --from-node", with only the attributes that matter here.
instanceTypes:
- name: p4d.24xlarge
  topology:
  - {pcieRoot: "pci0000:10"}
  - {pcieRoot: "pci0000:10"}
  - {pcieRoot: "pci0000:20"}
  - {pcieRoot: "pci0000:20"}
  - {pcieRoot: "pci0000:90"}
  - {pcieRoot: "pci0000:90"}
  - {pcieRoot: "pci0000:a0"}
  - {pcieRoot: "pci0000:a0"}
  devices:
  - driver: dra.net
    devices:
    - {name: efa-0, attributes: {resource.kubernetes.io/pcieRoot: {string: "pci0000:10"}}}
    - {name: efa-1, attributes: {resource.kubernetes.io/pcieRoot: {string: "pci0000:20"}}}
    - {name: efa-2, attributes: {resource.kubernetes.io/pcieRoot: {string: "pci0000:90"}}}
    - {name: efa-3, attributes: {resource.kubernetes.io/pcieRoot: {string: "pci0000:a0"}}}
