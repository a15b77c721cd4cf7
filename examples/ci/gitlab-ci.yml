# `kafka-chaos init --ci gitlab` writes this file to ci/kafka-chaos. Add to .gitlab-ci.yml:
#
#     include: ci/kafka-chaos/gitlab-ci.yml
#
# Set the variable CHAOS_WHEEL to the path or URL of the wheel. The runner must be privileged and
# share /certs/client, as for any job with dind. If your `stages` has no `test`, change `stage`.
kafka-chaos:
  stage: test
  image: python:3.13-trixie
  services: ["docker:28-dind"]
  variables:
    DOCKER_HOST: tcp://docker:2376
    DOCKER_TLS_CERTDIR: /certs
    DOCKER_TLS_VERIFY: "1"
    DOCKER_CERT_PATH: /certs/client
  before_script:
    - apt-get update -q
    - apt-get install -y -q --no-install-recommends docker-cli docker-compose docker-buildx default-jre-headless
  script:
    - ci/kafka-chaos/run-scenario "$CHAOS_WHEEL" chaos.yaml
  cache:
    key: kafka-chaos
    paths: [.kafka-chaos-cache/]
    when: always
  artifacts:
    when: always
    paths: [kafka-chaos-results/report.html, kafka-chaos-results/app/, kafka-chaos-results/again/]
    reports:
      junit: kafka-chaos-results/junit.xml
