# Makes each host of the group `tallyfs` a member, and deploys /etc/nginx from git. Install tallyfs,
# nginx and git on the hosts first.
#
#   ansible-playbook -i hosts playbook.yml -e tallyfs_new=true    creates the cluster
#   ansible-playbook -i hosts playbook.yml                        adds or replaces hosts; deploys
#   ansible-playbook -i hosts playbook.yml -e tallyfs_down=n1     replaces the dead n1 of a pair
#
# Add --check for a preview. The inventory can set these variables:
#
#   tallyfs_address   the host's address, unless it is the one on the default route
#   tallyfs_options   mount options, such as handover for a pair
#   nginx_repo        a git repository with all of /etc/nginx; without it, nginx is left alone
#   nginx_version     the branch, tag or commit to deploy (default: HEAD)
#
# A reinstalled host joins through any host that is still a member. The playbook creates a cluster
# only with tallyfs_new, and only if it has seen that no host of the whole group is a member.
#
# Each host adopts the copies of the first member, with `join --yes`. That runs their commands as
# root without asking, so root on any member can choose what runs as root on the other hosts.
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
    copy: /etc/tallyfs/copies/etc-nginx.conf
  environment:
    TALLYCTL_NAME: "{{ inventory_hostname }}"
    TALLYCTL_ADDRESS: "{{ tallyfs_address | default('') }}"
    TALLYCTL_OPTIONS: "{{ tallyfs_options | default('') }}"
  tasks:
  - name: Find the members
    stat: {path: "{{ config }}"}
    register: conf

  - name: Refuse to create a second cluster
    assert:
      that: members | length > 0 or (tallyfs_new | default(false) | bool
                                     and seen | length == groups.tallyfs | length)
      fail_msg: No host is known as a member. For a new cluster, run on all with tallyfs_new=true.
      quiet: true
    run_once: true

  # init and join have no --dry-run, so --check looks at the configuration and the service.
  - name: Predict whether the node would be set up, started or reconfigured
    shell: |
      systemctl is-active tallyfs@{{ mount | basename }} || exit
      grep -Fw "$TALLYCTL_NAME${TALLYCTL_ADDRESS:+=$TALLYCTL_ADDRESS}" {{ config }} || exit
      ls {{ copy if nginx_repo is defined else config }} || exit
      . {{ config }}; IFS=,
      for option in $TALLYCTL_OPTIONS; do echo ",$OPTIONS," | grep -F ",$option," || exit; done
    when: ansible_check_mode
    check_mode: false
    register: node
    changed_when: node.rc != 0
    failed_when: false

  # Only you can know that the old machine is gone for good: see `tallyctl help two-machines`.
  - name: Let the survivor of a pair continue alone
    command: tallyctl member down {{ inventory_hostname }} --force
    delegate_to: "{{ first }}"
    when: not conf.stat.exists and inventory_hostname == tallyfs_down | default('')

  - name: Create the cluster
    shell: tallyctl init {{ mount }} >/dev/null # The output has a token.
    when: not members and inventory_hostname == first

  # Git wins over local edits.
  - name: Adopt /etc/nginx
    command: {cmd: tallyctl adopt /etc/nginx --edits revert, creates: "{{ copy }}"}
    when: nginx_repo is defined and inventory_hostname == first

  # no_log keeps tokens out of the output and the hosts' journals. The last task reports errors.
  - when: not ansible_check_mode
    no_log: true
    ignore_errors: true
    block:
    - name: Create a token for a new host
      command: tallyctl token --once --ttl 10m
      delegate_to: "{{ first }}"
      when: not conf.stat.exists and inventory_hostname != first
      register: token

    - name: Join, apply the address and the options, and adopt the copies
      command:
        cmd: tallyctl join {{ '' if token is skipped else '-' }} {{ mount }}
             --replace {{ inventory_hostname }} --like {{ first }} --yes --json
        stdin: "{{ token.stdout | default('') }}"
      throttle: 1 # A new option restarts the node, and the others must keep their quorum.
      register: join
      changed_when: join.rc == 0 and (join.stdout | from_json).changed

  # A new host can't adopt broken files. Their fix is deployed anyway, and the next run finishes it.
  - block:
    # All users can read the deployed files, so keep private keys outside /etc/nginx. --check skips
    # this task while nodes must change first, because there may be no quorum to ask.
    - name: Deploy from git, and wait until nginx has reloaded everywhere
      shell: |
        set -e; checkout=$(mktemp -d); trap 'rm -rf "$checkout"' EXIT; cd "$checkout"
        git clone --quiet {{ nginx_repo | quote }} .
        git checkout --quiet {{ nginx_version | default('HEAD') | quote }} --
        subject=$(git log -1 --format=%s | cut -b -200 | iconv -c -f UTF-8 -t UTF-8)
        tallyctl publish . --to {{ mount }}/nginx -m "$subject" --chown root:root \
            --chmod D755,F644 --json {{ '--dry-run' if ansible_check_mode else '--wait' }}
      when:
      - nginx_repo is defined and inventory_hostname == first
      - ansible_play_hosts | map('extract', hostvars, 'node') | select('changed') | list == []
      check_mode: false
      register: deploy
      changed_when: deploy.rc == 0 and (deploy.stdout | from_json).changed
    always:
    - name: Report a failed join
      vars: {errors: "{{ [token, join] | select('failed') | list }}"}
      fail: {msg: "{{ errors[0].stderr | default(errors[0].msg, true) }}"}
      when: errors | length > 0
