# Uses the C interface through ruby-ffi, and exits with open handles. Usage: ruby hello.rb LIBRARY DIRECTORY
require "ffi"

module Peerq
  extend FFI::Library
  ffi_lib ARGV.fetch(0)
  attach_function :peerq_open, %i[string pointer pointer pointer], :int, blocking: true
  attach_function :peerq_declare_queue, %i[pointer string pointer pointer pointer], :int, blocking: true
  attach_function :peerq_send, %i[pointer buffer_in size_t pointer pointer pointer], :int, blocking: true
  attach_function :peerq_receive, %i[pointer pointer pointer pointer], :int, blocking: true
  attach_function :peerq_settle, %i[pointer int pointer pointer], :int, blocking: true
  attach_function :peerq_message_body, %i[pointer pointer], :pointer
  attach_function :peerq_error_text, %i[pointer], :string
  attach_function :peerq_error_free, %i[pointer], :void
  ACK = 1

  def self.call(function, *arguments)
    error = FFI::MemoryPointer.new(:pointer)
    return if public_send(function, *arguments, error).zero?

    text = peerq_error_text(error.read_pointer)
    peerq_error_free(error.read_pointer)
    raise IOError, text
  end

  def self.handle(function, *arguments)
    out = FFI::MemoryPointer.new(:pointer)
    call(function, *arguments, out)
    out.read_pointer
  end
end

service = Peerq.handle(:peerq_open, ARGV.fetch(1), nil)
queue = Peerq.handle(:peerq_declare_queue, service, "jobs", nil)
Peerq.call(:peerq_send, queue, "hello", 5, nil, nil)
message = Peerq.handle(:peerq_receive, queue, nil)
size = FFI::MemoryPointer.new(:size_t)
body = Peerq.peerq_message_body(message, size).read_bytes(size.read(:size_t))
abort "received #{body.inspect}" unless body == "hello"
Peerq.call(:peerq_settle, message, Peerq::ACK, nil)
begin
  Peerq.call(:peerq_send, service, "hello", 5, nil, nil)
  abort "a service was accepted as a queue"
rescue IOError => e
  raise unless e.message == "invalid_argument: the argument 'queue' is a handle of another type"
end
puts "received: #{body}"
