# A virtual machine that counts on a volume, which is mirrored over disks of both nodes.
kind: Group
name: vm1
systemList: {{.Nodes}}
autoStartList: {{.Nodes}}
dependsOn:
- {group: cvm, location: local, rigidity: soft}
resources:
- name: guest
  type: VirtualMachine
  attributes:
    Memory: 256M
    Volumes: {{.Volume}}
    Networks: bridge={{.Bridge}}
    Kernel: {{.Kernel}}
    Initrd: {{.Initrd}}
    KernelArguments: {{.Arguments}}
