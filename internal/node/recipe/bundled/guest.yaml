kind: Recipe
name: guest
description: A virtual machine whose disk is a mirror.
storage: volume
from: a disk image (raw, qcow2, vmdk, vhd, vhdx or vdi, by its suffix)
parameters:
- {name: memory, default: 2G, description: Its memory.}
- {name: cpus, kind: number, default: "2", description: Its processors.}
- {name: iso, kind: path, description: An installer to boot. Each node needs the file.}
- {name: bridge, description: Bridge for its network card. Each node needs it.}
- {name: firmware, words: [uefi], description: Set it for UEFI; else BIOS.}
- {name: secure_boot, words: ["true", "false"], description: Boot only signed loaders. It needs firmware=uefi.}
- {name: tpm, words: ["true", "false"], description: Give it a TPM 2.0. Each node needs swtpm.}
- {name: cpu_model, kind: text, description: "Its processor; else x86-64-v3 if all nodes have that, or x86-64-v2."}
- {name: stop_wait, default: 2m, description: Time between the power button and the kill.}
programs:
- {name: qemu-system-x86_64 /usr/libexec/qemu-kvm, package: qemu-system-x86}
checks:
- name: qemu
  title: the version of QEMU is supported
  script: |
    major=$({ qemu-system-x86_64 --version || /usr/libexec/qemu-kvm --version; } 2>/dev/null |
      sed -n 's/.*version \([0-9]*\).*/\1/p')
    [ "$major" -ge 6 ] || { echo "QEMU $major is not supported: use version 6 or later"; exit 1; }
    echo "$major"
- title: the installer and the bridge are there
  script: |
    [ -z "$iso" ] || [ -r "$iso" ] || { echo "$iso is missing: copy it there"; exit 1; }
    [ -z "$bridge" ] || [ -d "/sys/class/net/$bridge/bridge" ] || { echo "there is no bridge $bridge"; exit 1; }
- name: guest_cpu
  title: the processor model is known
  script: echo "$cpu_model"
- name: guest_state
  title: the firmware and the TPM are there
  script: |
    secure_boot=${secure_boot#false} tpm=${tpm#false}
    [ -z "$secure_boot" ] || [ "$firmware" = uefi ] || { echo "secure_boot needs --set firmware=uefi"; exit 1; }
    [ -z "$tpm" ] || command -v swtpm >/dev/null || { echo "swtpm is missing: install swtpm"; exit 1; }
    pattern='"uefi"'
    [ -z "$secure_boot" ] || pattern='"enrolled-keys"'
    [ -z "$firmware" ] || grep -qs "$pattern" /usr/share/qemu/firmware/*.json /etc/qemu/firmware/*.json ||
      { echo "the UEFI firmware is missing: install ovmf (RHEL: edk2-ovmf, SLES: qemu-ovmf-x86_64)"; exit 1; }
    if [ -n "$secure_boot$tpm" ]; then echo required; elif [ -n "$firmware" ]; then echo wanted; fi
- name: format
  title: the image can be read
  firstNode: true
  script: |
    [ -n "$from" ] || exit 0
    command -v qemu-img >/dev/null ||
      { echo "qemu-img is missing: install qemu-utils (RHEL: qemu-img, SLES: qemu-tools)"; exit 1; }
    # The suffix decides, because a guest can give its raw disk the header of any format.
    case $(printf %s "${from##*.}" | tr A-Z a-z) in
      qcow2) format=qcow2 ;; vmdk) format=vmdk ;; vhd) format=vpc ;; vhdx) format=vhdx ;; vdi) format=vdi ;;
      ova | tar) echo "$from is an archive: unpack it, and name the disk image"; exit 1 ;;
      *) format=raw ;;
    esac
    case $format:$(od -An -N4 -tx1 "$from" | tr -d ' ') in
      raw:1f8b08* | raw:425a68* | raw:fd377a58 | raw:28b52ffd | raw:504b0304 | raw:377abcaf | raw:894c5a4f)
        echo "$from is compressed: unpack it"; exit 1 ;;
      raw:514649fb | raw:51454400 | raw:4b444d56 | raw:23204469 | raw:636f6e65 | raw:76686478 | raw:3c3c3c20 | \
        raw:564d4100 | raw:57697468)
        echo "$from is no raw disk: give it the suffix of its format, or convert it with qemu-img"; exit 1 ;;
    esac
    qemu-img info -f "$format" "$from" >/dev/null
    # The status 2 means damage. Other ones mean wasted space, or a format without a check.
    qemu-img check -q -f "$format" "$from" >/dev/null 2>&1 || [ $? != 2 ] ||
      { echo "$from is damaged or cut off: qemu-img check says more"; exit 1; }
    echo "$format"
- name: from_size
  title: the size of the image is known
  firstNode: true
  script: |
    [ -z "$from" ] || qemu-img measure -f "$format" -O raw "$from" | sed -n 's/^fully allocated size: //p'
adopt: |
  qemu-img convert -n -t none -f "$format" -O raw "$from" "$device"
groups:
- name: ${name}
  resources:
  - name: ${name}-vm
    type: VirtualMachine
    attributes:
      Memory: ${memory}
      CPUs: ${cpus}
      Volumes: ${name}/data
      ISO: ${iso}
      Networks: bridge=${bridge}
      StopWait: ${stop_wait}
      CPUModel: ${guest_cpu}
      Firmware: ${firmware}
      SecureBoot: ${secure_boot}
      TPM: ${tpm}
      StateVolume: ${guest_state}
client: holdfast resource action ${name}-vm logs
