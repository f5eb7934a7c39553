# Makes each host of the group `tallyfs` a member. Install tallyfs on the hosts first.
#
#   ansible-playbook -i hosts playbook.yml -e tallyfs_new=true      makes the cluster
#   ansible-playbook -i hosts playbook.yml                          adds hosts, and applies options
#
# A reinstalled host joins through any host that is still a member. The playbook makes a cluster
# only with tallyfs_new, and only if it has seen that no host of the whole group is a member.
- hosts: tallyfs
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    mount: /etc/shared
    config: /etc/tallyfs/{{ mount | basename }}.conf
    seen: "{{ groups.tallyfs | map('extract', hostvars) | selectattr('conf.stat', 'defined') }}"
    members: "{{ seen | selectattr('conf.stat.exists') | map(attribute='inventory_hostname') }}"
    first: "{{ members | first | default(groups.tallyfs[0]) }}"
  environment:
    TALLYCTL_NAME: "{{ inventory_hostname }}"
    TALLYCTL_ADDRESS: "{{ tallyfs_address | default('') }}"
    TALLYCTL_OPTIONS: "{{ tallyfs_options | default('') }}"
  tasks:
  - name: Find the members
    stat: {path: "{{ config }}"}
    register: conf

  - name: Refuse to make a second cluster
    assert:
      that: members or (tallyfs_new | default(false) | bool
                        and seen | length == groups.tallyfs | length)
      fail_msg: No host is known as a member. For a new cluster, run on all with tallyfs_new=true.
    run_once: true

  - name: Make the cluster
    command: tallyctl init {{ mount }} --json
    when: not members and inventory_hostname == first
    register: init
    changed_when: init.rc == 0 and (init.stdout | from_json).changed
    no_log: true # The output has a token.

  - name: Make a token for a new host
    command: tallyctl token --once --ttl 10m
    delegate_to: "{{ first }}"
    when: not conf.stat.exists and inventory_hostname != first
    register: token
    no_log: true

  - name: Join, or apply the address and the options
    command:
      cmd: tallyctl join {{ '' if token is skipped else '-' }} {{ mount }}
           --replace {{ inventory_hostname }} --json
      stdin: "{{ token.stdout | default('') | split | last | default('') }}"
    throttle: 1 # A new option restarts the node, and the others must keep their majority.
    register: join
    changed_when: join.rc == 0 and (join.stdout | from_json).changed
