target_link_libraries(${program} PRIVATE CURL::libcurl)

# The first Python on the path need not be the one whose packages include aiosmtpd.
function(email_has_aiosmtpd result python)
  execute_process(COMMAND "${python}" -c "import aiosmtpd" RESULT_VARIABLE status OUTPUT_QUIET ERROR_QUIET)
  if(NOT status EQUAL 0)
    set(${result} FALSE PARENT_SCOPE)
  endif()
endfunction()
find_program(email_python python3 VALIDATOR email_has_aiosmtpd NO_CACHE)
if(NOT email_python)
  set(email_python python3)
endif()
target_compile_definitions(${program} PRIVATE
  EMAIL_PYTHON="${email_python}" EMAIL_SERVER="${CMAKE_CURRENT_SOURCE_DIR}/email/server.py")
