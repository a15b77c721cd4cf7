ARG BASE=python:3.13-slim
FROM ${BASE}
RUN pip install --no-cache-dir 'confluent-kafka[avro]>=2.16,<3'
WORKDIR /app
COPY intake.py payment.avsc ./
CMD ["python", "-u", "intake.py"]
