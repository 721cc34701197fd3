name: Run in Debian
description: Runs a command as root in a privileged container of .ci/Dockerfile.

inputs:
  command:
    description: The shell command.
    required: true

runs:
  using: composite
  steps:
    # A runner guarantees 14 GB, and the checks need up to 20. The "container" key of a job could not free them.
    - name: Free disk space
      shell: bash
      run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet /usr/share/swift /opt/hostedtoolcache/CodeQL

    - name: Build the Debian image
      shell: bash
      run: docker build --tag chronik-ci .ci

    # --privileged      tests mount file systems, create network namespaces and run strace
    # --cgroupns host   a container's own cgroup cannot give its children a memory limit
    # --init            reaps the processes whose parents the tests kill
    # /dev              shows the loop devices that are created after the start
    # /tmp              keeps the nodes' data on the runner's ext4 instead of overlayfs
    - name: Run the command
      env:
        COMMAND: ${{ inputs.command }}
      shell: bash
      run: |
        docker run --rm --privileged --cgroupns host --init --shm-size 2g --ulimit nofile=524288 \
          --volume /dev:/dev --volume /tmp --volume "$PWD:/src" chronik-ci bash -c "$COMMAND"
