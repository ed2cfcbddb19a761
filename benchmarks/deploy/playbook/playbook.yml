---
# What a user takes instead: the tasks of the usual Redis role (package, configuration, service, a handler), with
# ansible.builtin modules alone. It forms no cluster, proves nothing, and sets nothing of the kernel.
- name: Redis from packages
  hosts: all
  become: true
  tasks:
    - name: Ensure Redis is installed
      ansible.builtin.apt:
        name: redis-server
        state: present

    - name: Ensure Redis is configured
      ansible.builtin.template:
        src: redis.conf.j2
        dest: /etc/redis/redis.conf
        owner: redis
        group: redis
        mode: "0640"
      notify: Restart Redis

    - name: Ensure Redis is running and enabled on boot
      ansible.builtin.service:
        name: redis-server
        state: started
        enabled: true

  handlers:
    - name: Restart Redis
      ansible.builtin.service:
        name: redis-server
        state: restarted
